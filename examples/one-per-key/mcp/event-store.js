// The last events of one session, so that its client can resume a broken stream.
const MAX_EVENTS = 1000

export class EventStore {
  #events = new Map()
  #lastId = 0

  async storeEvent(streamId, message) {
    this.#events.set(++this.#lastId, { streamId, message })
    this.#events.delete(this.#lastId - MAX_EVENTS)
    return String(this.#lastId)
  }

  async replayEventsAfter(lastEventId, { send }) {
    const last = Number(lastEventId)
    const streamId = this.#events.get(last)?.streamId
    for (const [id, event] of this.#events) {
      if (id > last && event.streamId === streamId) {
        await send(String(id), event.message)
      }
    }
    return streamId
  }
}
