// A web server that knows nothing about the cluster. An agent runs as its sidecar.
import { createServer } from 'node:http'
import { hostname } from 'node:os'

createServer((_request, response) => response.end(`hello from ${hostname()}\n`)).listen(3000)
process.on('SIGINT', () => setTimeout(process.exit, 8000)) // HAProxy keeps sending requests until it reloads.
