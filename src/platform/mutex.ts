/** Runs tasks one at a time, in the order of their calls. A failed task does not stop the next. */
export class Mutex {
  #last: Promise<unknown> = Promise.resolve()
  #pending = 0

  /** Number of tasks that run or wait. */
  get pending(): number {
    return this.#pending
  }

  /** Runs `task` after all earlier ones, never synchronously. Settles as `task` does. */
  run<T>(task: () => T | Promise<T>): Promise<T> {
    this.#pending += 1
    const done = this.#last.then(task).finally(() => {
      this.#pending -= 1
    })
    this.#last = done.then(ignore, ignore)
    return done
  }

  /** Resolves when all tasks have ended that run or wait now. */
  async settled(): Promise<void> {
    await this.#last
  }
}

/** A `Mutex` for each key. A key without tasks takes no memory. */
export class KeyedMutex<Key = string> {
  readonly #mutexes = new Map<Key, Mutex>()

  /** Number of keys that have tasks. */
  get size(): number {
    return this.#mutexes.size
  }

  /** Returns the number of a key's tasks that run or wait. */
  pending(key: Key): number {
    return this.#mutexes.get(key)?.pending ?? 0
  }

  /** As `Mutex.run`, among the tasks of `key`. */
  run<T>(key: Key, task: () => T | Promise<T>): Promise<T> {
    const mutex = this.#mutexes.get(key) ?? new Mutex()
    this.#mutexes.set(key, mutex)
    return mutex.run(async () => {
      try {
        return await task()
      } finally {
        if (mutex.pending === 1) this.#mutexes.delete(key)
      }
    })
  }

  /** Resolves when all tasks have ended that run or wait now. */
  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#mutexes.values(), mutex => mutex.settled()))
  }
}

function ignore(): void {}
