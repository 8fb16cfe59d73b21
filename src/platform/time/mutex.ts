/** Runs tasks one at a time, in the order of their calls. A failed task does not stop the next. */
export class Mutex {
  #last: Promise<unknown> = Promise.resolve()
  #pending = 0
  #coalesced: Promise<unknown> | null = null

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

  /** As `run`, but calls share a task until it begins. All of them must pass the same work. */
  coalesce<T>(task: () => Promise<T>): Promise<T> {
    this.#coalesced ??= this.run(() => {
      this.#coalesced = null
      return task()
    })
    return this.#coalesced as Promise<T>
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
    if (known === undefined) this.#waiting.set(key, [])
    await (known && new Promise<void>(resolve => known.push(resolve)))
    try {
      return await task()
    } finally {
      this.unlock(key)
    }
  }

  /** Holds a key until `unlock`. Returns false if it has a task or is held already. */
  tryLock(key: Key): boolean {
    if (this.#waiting.has(key)) return false
    this.#waiting.set(key, [])
    return true
  }

  /** Starts the next task of a key that `tryLock` has granted. */
  unlock(key: Key): void {
    const next = this.#waiting.get(key)!.shift()
    if (next === undefined) this.#waiting.delete(key)
    else next()
  }

  /** Resolves when all tasks have ended that run or wait now. */
  async settled(): Promise<void> {
    await Promise.all([...this.#waiting.keys()].map(key => this.run(key, ignore)))
  }
}

function ignore(): void {}
