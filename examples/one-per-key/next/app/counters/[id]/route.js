export async function POST(request, { params }) {
  // Stands in for your authentication.
  if (request.headers.get('authorization') !== 'Bearer secret') {
    return new Response(null, { status: 401 })
  }
  const { id } = await params
  return globalThis.counters.fetch(id, request, 'demo')
}
