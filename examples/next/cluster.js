// The member of a Next.js process. instrumentation.js loads this module.
import { Membership } from 'rollcall'

const cluster = new Membership({ bind: '127.0.0.1:7640-7649', logger: console })

// Next.js evaluates a module once for each bundle that imports it. A route that imported this one would start a second
// member, so routes use this global.
globalThis.cluster = cluster

// Needs NEXT_MANUAL_SIG_HANDLE=true, or Next.js exits before the member has left.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => cluster.leave().then(() => process.exit()))
cluster.on('closed', ({ error }) => error && process.exit(1))
await cluster.join(['127.0.0.1'])
