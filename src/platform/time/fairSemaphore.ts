interface Waiter {
  readonly admit: () => void
  next: Waiter | null
}

/** Limits how many tasks run at once. Owners take turns, and each one's tasks start in order. */
export class FairSemaphore {
  #permits: number
  /** By owner, in round-robin order. */
  readonly #queues = new Map<string, { head: Waiter; tail: Waiter }>()

  constructor(permits: number) {
    this.#permits = permits
  }

  /** Runs `task` as soon as it has a permit, and settles like it. */
  async run<T>(owner: string, task: () => T | Promise<T>): Promise<T> {
    if (this.#permits > 0) this.#permits -= 1
    else await new Promise<void>(admit => this.#enqueue(owner, { admit, next: null }))
    try {
      return await task()
    } finally {
      this.#release()
    }
  }

  #enqueue(owner: string, waiter: Waiter): void {
    const queue = this.#queues.get(owner)
    if (queue === undefined) this.#queues.set(owner, { head: waiter, tail: waiter })
    else {
      queue.tail.next = waiter
      queue.tail = waiter
    }
  }

  #release(): void {
    for (const [owner, queue] of this.#queues) {
      const { admit, next } = queue.head
      this.#queues.delete(owner)
      if (next !== null) {
        queue.head = next
        this.#queues.set(owner, queue)
      }
      admit()
      return
    }
    this.#permits += 1
  }
}
