// The tools of one session. Nothing here knows about the cluster.
import { McpServer } from '@modelcontextprotocol/sdk/server/mcp.js'
import { CreateMessageResultSchema } from '@modelcontextprotocol/sdk/types.js'
import { z } from 'zod'

export function createServer() {
  const server = new McpServer({ name: 'example', version: '1.0.0' })
  let count = 0

  server.registerTool(
    'count',
    { description: 'Counts its calls in this session' },
    () => ({ content: [{ type: 'text', text: String(++count) }] }),
  )

  server.registerTool(
    'summarize',
    {
      description: "Summarizes a text with the client's model",
      inputSchema: { text: z.string() },
    },
    async ({ text }, extra) => {
      const content = { type: 'text', text: `Summarize this: ${text}` }
      const params = { messages: [{ role: 'user', content }], maxTokens: 100 }
      // Unlike server.createMessage(), this uses the stream of the tool call.
      const result = await extra.sendRequest(
        { method: 'sampling/createMessage', params },
        CreateMessageResultSchema,
      )
      return { content: [result.content] }
    },
  )

  return server
}
