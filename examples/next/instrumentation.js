// Next.js calls this once in each process, before it handles a request.
export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') await import('./cluster.js')
}
