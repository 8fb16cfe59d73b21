/** The load of `keys.ts`, and its check of the order. */

export interface KeyLoad {
  readonly queues: number
  readonly keys: number
  /** Time that a consumer works on a message, ms. */
  readonly workMs: number
}

/** Messages wait in a new topic: `rounds` of each key. Those of the first keys are never done. */
export interface Backlog {
  readonly topic: string
  readonly rounds: number
  readonly stuckKeys: number
}

/** A system with consumers that handle one message at a time each. */
export interface KeySide {
  readonly name: string
  /** Most messages that it can have under way; a smaller backlog suffices then. */
  readonly parallelMax: number
  /** Resolves when the messages are stored. Later consumers report their work to `check`. */
  fill(backlog: Backlog, check: OrderCheck): Promise<void>
  /** Starts consumers, or lets some finish and leave. */
  resize(consumers: number): Promise<void>
  stop(): Promise<void>
}

/** Counts handled messages, and those that began before their key's last one had ended. */
export class OrderCheck {
  done = 0
  outOfOrder = 0
  repeated = 0
  /** Number of the last message that ended, by key. */
  readonly #last = new Map<number, number>()

  begin(key: number, number: number): void {
    const last = this.#last.get(key) ?? -1
    if (number <= last) this.repeated++
    else if (number > last + 1) this.outOfOrder++
  }

  end(key: number, number: number): void {
    if (number <= (this.#last.get(key) ?? -1)) return
    this.#last.set(key, number)
    this.done++
  }
}
