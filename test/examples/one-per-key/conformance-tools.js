// The tools, resources and prompts that the scenarios of the MCP conformance suite ask for. mcp.test.ts puts this file
// in the place of the example's tools.js.
import { setTimeout as wait } from 'node:timers/promises'
import { Server } from '@modelcontextprotocol/sdk/server/index.js'
import * as types from '@modelcontextprotocol/sdk/types.js'

const BYTES = Buffer.from('the suite does not decode this').toString('base64')
const IMAGE = { type: 'image', mimeType: 'image/png', data: BYTES }
const STRING = { type: 'string' }
const OPTIONS = ['option1', 'option2', 'option3']
const TITLED = OPTIONS.map((value) => ({ const: value, title: value.toUpperCase() }))

const text = (text) => ({ type: 'text', text })
const resource = (uri) => ({ type: 'resource', resource: { uri, mimeType: 'text/plain', text: 'embedded' } })

async function elicit(extra, properties, message = 'Please fill this in') {
  const params = { message, requestedSchema: { type: 'object', properties } }
  const result = await extra.sendRequest({ method: 'elicitation/create', params }, types.ElicitResultSchema)
  return [text(`Elicitation completed: action=${result.action}, content=${JSON.stringify(result.content)}`)]
}

async function notify(extra, method, all) {
  for (const params of all) await Promise.all([extra.sendNotification({ method, params }), wait(50)])
  return [text('done')]
}

const TOOLS = {
  test_simple_text: () => [text('This is a simple text response for testing.')],
  test_image_content: () => [IMAGE],
  test_audio_content: () => [{ type: 'audio', mimeType: 'audio/wav', data: BYTES }],
  test_embedded_resource: () => [resource('test://embedded-resource')],
  test_multiple_content_types: () => [text('mixed'), IMAGE, resource('test://mixed-content-resource')],
  test_error_handling: () => Promise.reject(new Error('this tool always fails')),
  json_schema_2020_12_tool: () => [text('done')],
  test_tool_with_logging(extra) {
    const lines = ['started', 'processing', 'completed'].map((data) => ({ level: 'info', data }))
    return notify(extra, 'notifications/message', lines)
  },
  test_tool_with_progress(extra) {
    const steps = [0, 50, 100].map((progress) => ({ progressToken: extra._meta?.progressToken, progress, total: 100 }))
    return notify(extra, 'notifications/progress', steps)
  },
  async test_sampling(extra, { prompt }) {
    const params = { messages: [{ role: 'user', content: text(prompt) }], maxTokens: 100 }
    const request = { method: 'sampling/createMessage', params }
    return [text(`LLM response: ${(await extra.sendRequest(request, types.CreateMessageResultSchema)).content.text}`)]
  },
  test_elicitation: (extra, { message }) => elicit(extra, { username: STRING, email: STRING }, message),
  test_elicitation_sep1034_defaults: (extra) =>
    elicit(extra, {
      name: { ...STRING, default: 'John Doe' },
      age: { type: 'integer', default: 30 },
      score: { type: 'number', default: 95.5 },
      status: { ...STRING, enum: ['active', 'inactive', 'pending'], default: 'active' },
      verified: { type: 'boolean', default: true },
    }),
  test_elicitation_sep1330_enums: (extra) =>
    elicit(extra, {
      untitledSingle: { ...STRING, enum: OPTIONS },
      titledSingle: { ...STRING, oneOf: TITLED },
      legacyEnum: { ...STRING, enum: OPTIONS, enumNames: TITLED.map(({ title }) => title) },
      untitledMulti: { type: 'array', items: { ...STRING, enum: OPTIONS } },
      titledMulti: { type: 'array', items: { anyOf: TITLED } },
    }),
  async test_reconnection(extra) {
    extra.closeSSEStream?.()
    await wait(100)
    return [text('sent after the stream was closed')]
  },
}

const INPUT_SCHEMA = {
  $schema: 'https://json-schema.org/draft/2020-12/schema',
  type: 'object',
  $defs: { address: { type: 'object', properties: { street: STRING, city: STRING } } },
  properties: { name: STRING, address: { $ref: '#/$defs/address' } },
  additionalProperties: false,
}

const PROMPTS = {
  test_simple_prompt: () => [text('This is a simple prompt for testing.')],
  test_prompt_with_arguments: ({ arg1, arg2 }) => [text(`Prompt with arguments: arg1='${arg1}', arg2='${arg2}'`)],
  test_prompt_with_embedded_resource: ({ resourceUri }) => [resource(resourceUri)],
  test_prompt_with_image: () => [IMAGE],
}

export function createServer() {
  const capabilities = { tools: {}, prompts: {}, resources: { subscribe: true }, logging: {}, completions: {} }
  const server = new Server({ name: 'conformance', version: '1.0.0' }, { capabilities })
  const on = (schema, handler) => server.setRequestHandler(schema, ({ params }, extra) => handler(params, extra))
  const list = (names, more) => names.map((name) => ({ name, description: name, ...more(name) }))
  const schemaOf = (name) => ({ inputSchema: name.startsWith('json_schema') ? INPUT_SCHEMA : { type: 'object' } })

  on(types.ListToolsRequestSchema, () => ({ tools: list(Object.keys(TOOLS), schemaOf) }))
  on(types.CallToolRequestSchema, async (params, extra) => {
    try {
      return { content: await TOOLS[params.name](extra, params.arguments) }
    } catch (error) {
      return { isError: true, content: [text(error.message)] }
    }
  })
  on(types.ListPromptsRequestSchema, () => ({ prompts: list(Object.keys(PROMPTS), () => ({})) }))
  on(types.GetPromptRequestSchema, (params) => ({
    messages: PROMPTS[params.name](params.arguments).map((content) => ({ role: 'user', content })),
  }))
  on(types.ListResourcesRequestSchema, () => ({
    resources: list(['test://static-text', 'test://static-binary'], (uri) => ({ uri })),
  }))
  on(types.ReadResourceRequestSchema, ({ uri }) => {
    const body = uri.endsWith('binary') ? { mimeType: 'image/png', blob: BYTES } : { mimeType: 'text/plain', text: uri }
    return { contents: [{ uri, ...body }] }
  })
  on(types.SubscribeRequestSchema, () => ({}))
  on(types.UnsubscribeRequestSchema, () => ({}))
  on(types.CompleteRequestSchema, () => ({ completion: { values: [] } }))
  return server
}
