interface Waiter {
  readonly permits: number
  readonly admit: () => void
  next: Waiter | null
}

/**
 * A counting semaphore whose owners are served round-robin, and each one's requests in order. A
 * request for more permits than exist is granted when all are free.
 */
export class FairSemaphore {
  readonly permits: number
  #available: number
  /** By owner, in round-robin order. */
  readonly #queues = new Map<string, { head: Waiter; tail: Waiter }>()

  constructor(permits: number) {
    this.permits = permits
    this.#available = permits
  }

  /** Free permits; negative after an oversized request or `forceAcquire`. */
  get available(): number {
    return this.#available
  }

  /** Runs `task` as soon as it has the permits, and settles like it. */
  async run<T>(owner: string, task: () => T | Promise<T>, permits = 1): Promise<T> {
    if (!this.tryAcquire(permits)) await this.acquire(owner, permits)
    try {
      return await task()
    } finally {
      this.release(permits)
    }
  }

  /** Takes the permits if they are free and nobody waits. */
  tryAcquire(permits: number): boolean {
    if (this.#queues.size > 0 || !this.#fits(permits)) return false
    this.#available -= permits
    return true
  }

  /** Resolves when the caller has the permits. Waiting while holding others can deadlock. */
  acquire(owner: string, permits: number): Promise<void> {
    if (this.tryAcquire(permits)) return Promise.resolve()
    return new Promise(admit => this.#enqueue(owner, { permits, admit, next: null }))
  }

  /** Takes the permits even if they are not free, for a resource that is already in use. */
  forceAcquire(permits: number): void {
    this.#available -= permits
  }

  release(permits: number): void {
    this.#available += permits
    if (this.#queues.size === 0) return
    for (const [owner, queue] of this.#queues) {
      const { head } = queue
      if (!this.#fits(head.permits)) return
      this.#available -= head.permits
      this.#queues.delete(owner)
      if (head.next !== null) {
        queue.head = head.next
        this.#queues.set(owner, queue)
      }
      head.admit()
    }
  }

  #fits(permits: number): boolean {
    return permits <= this.#available || this.#available === this.permits
  }

  #enqueue(owner: string, waiter: Waiter): void {
    const queue = this.#queues.get(owner)
    if (queue === undefined) this.#queues.set(owner, { head: waiter, tail: waiter })
    else {
      queue.tail.next = waiter
      queue.tail = waiter
    }
  }
}
