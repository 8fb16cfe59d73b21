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
  /** For each key with a running task, the callbacks that start its queued tasks. */
  readonly #waiting = new Map<Key, (() => void)[]>()

  /** Number of keys that have tasks. */
  get size(): number {
    return this.#waiting.size
  }

  /** Returns the number of a key's tasks that run or wait. */
  pending(key: Key): number {
    return (this.#waiting.get(key)?.length ?? -1) + 1
  }

  /** As `Mutex.run`, among the tasks of `key`. */
  async run<T>(key: Key, task: () => T | Promise<T>): Promise<T> {
    const known = this.#waiting.get(key)
    const waiting = known ?? []
    if (known === undefined) this.#waiting.set(key, waiting)
    await (known && new Promise<void>(resolve => known.push(resolve)))
    try {
      return await task()
    } finally {
      if (waiting.length === 0) this.#waiting.delete(key)
      else waiting.shift()!()
    }
  }

  /** Resolves when all tasks have ended that run or wait now. */
  async settled(): Promise<void> {
    await Promise.all([...this.#waiting.keys()].map(key => this.run(key, ignore)))
  }
}

function ignore(): void {}
