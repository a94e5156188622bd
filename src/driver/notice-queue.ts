// Delivers the driver's notices one at a time, in order.
//
// A listener can call the driver, and so cause new notices while older ones are still waiting. To keep the order, the
// queue works in batches. A batch takes all waiting notices, and later ones wait for the next batch. A listener can
// call `Driver.flushEvents` to have all notices delivered immediately. See the example there.
//
// membership/events/publisher.ts has a second queue, and one couldn't do both jobs. A notice also updates this member's
// own parts, such as its connections. If a listener calls `destroy()`, those parts need the waiting notices before they
// close, so this queue can be flushed from inside a listener. The publisher's never is, or events would nest.

interface NoticeQueueSetup<Notice> {
  /** Passes one notice to the listeners, which can call any method of the queue before this returns. */
  deliver(notice: Notice): void
  /** Called after each batch, unless the queue has been closed. */
  batchDone(): void
}

export class NoticeQueue<Notice> {
  readonly #setup: NoticeQueueSetup<Notice>
  #waiting: Notice[] = []
  /**
   * The rest of the batch that's being delivered. If a listener calls `finishBatch`, two nested loops read this batch.
   * They share this iterator, so no notice is delivered twice.
   */
  #batch: Iterable<Notice> = []
  #isDelivering = false
  #isClosed = false

  constructor(setup: NoticeQueueSetup<Notice>) {
    this.#setup = setup
  }

  /** Queues a notice without delivering it. */
  add(notice: Notice): void {
    this.#waiting.push(notice)
  }

  /** Puts notices at the front of the next batch, without delivering them. */
  addFirst(notices: readonly Notice[]): void {
    // One push/pull can bring more user events than a call of `unshift` can take as arguments.
    this.#waiting = [...notices, ...this.#waiting]
  }

  /** Delivers the waiting notices. If a listener calls this, it does nothing: the outer call will deliver them. */
  deliver(): void {
    if (this.#isDelivering) return

    this.#isDelivering = true
    try {
      this.deliverNow()
    } finally {
      this.#isDelivering = false
    }
  }

  /**
   * Like `deliver`, but also works from inside a listener. There, call `finishBatch` first, or else newer notices would
   * overtake the rest of the current batch.
   */
  deliverNow(): void {
    while (this.#waiting.length > 0) {
      this.#batch = this.#waiting.values()
      this.#waiting = []
      this.finishBatch()
      if (!this.#isClosed) this.#setup.batchDone()
    }
  }

  /** Delivers what's left of the current batch. */
  finishBatch(): void {
    for (const notice of this.#batch) {
      // A listener for an earlier notice may have closed the queue.
      if (this.#isClosed) return
      this.#setup.deliver(notice)
    }
  }

  /** Drops the notices that haven't been delivered, and any that are added later. */
  close(): void {
    this.#isClosed = true
    this.#waiting = []
  }
}
