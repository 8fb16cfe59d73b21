/** The promises of order by key, as a plain list of messages that are done or not. */

export interface Sent {
  readonly key: string
  readonly position: number
  readonly queueId: number
  readonly offset: number
  readonly stored: Buffer
  /** No consumer wants it. */
  readonly isFiltered: boolean
  isDone: boolean
}

/** The messages of one key in one response. */
export interface Delivery {
  readonly key: string
  readonly popTime: number
  readonly attempt: string
  /** Those that are not acknowledged. */
  readonly open: Set<Sent>
  /** Time until which nobody else may get the key. */
  untilMs: number
  /** Its acknowledgements do not count, because the key was rewound. */
  isVoid: boolean
}

export class Model {
  readonly messages: Sent[] = []
  readonly violations: string[] = []
  /** Retention has deleted the messages before this position. */
  trimmed = 0
  readonly #byKey = new Map<string, Sent[]>()
  readonly #last = new Map<string, Delivery>()

  add(message: Sent): void {
    this.messages.push(message)
    this.#byKey.set(message.key, [...(this.#byKey.get(message.key) ?? []), message])
  }

  isOpen(message: Sent): boolean {
    return !message.isDone && !message.isFiltered && message.position >= this.trimmed
  }

  /** Returns whether the delivery still has the message for certain. */
  has(delivery: Delivery, message: Sent, nowMs: number): boolean {
    const isLast = this.#last.get(delivery.key) === delivery
    return isLast && delivery.open.has(message) && nowMs < delivery.untilMs
  }

  /** `chosenMs`: the broker chose the messages no later than this. */
  delivered(delivery: Delivery, chosenMs: number): void {
    const { key, open } = delivery
    const last = this.#last.get(key)
    const isRepeated = last?.attempt === delivery.attempt
    if (last !== undefined && last.open.size > 0 && chosenMs < last.untilMs && !isRepeated)
      this.violations.push(`two consumers have key ${key} at once`)
    this.#last.set(key, delivery)
    const end = [...open].at(-1)!.position
    for (const message of this.#byKey.get(key)!) {
      if (open.has(message) && (message.isDone || message.isFiltered))
        this.violations.push(`${nameOf(message)} came although it was done`)
      if (!open.has(message) && message.position < end && this.isOpen(message))
        this.violations.push(`${nameOf(message)} was overtaken`)
    }
  }

  acknowledged(delivery: Delivery, message: Sent): void {
    if (this.#last.get(delivery.key) !== delivery)
      this.violations.push(`an earlier delivery of ${nameOf(message)} was acknowledged`)
    delivery.open.delete(message)
    if (!delivery.isVoid) message.isDone = true
  }

  deadLettered(message: Sent): void {
    const first = this.#byKey.get(message.key)!.find(each => this.isOpen(each))
    if (message.isDone || (first !== undefined && first.position < message.position))
      this.violations.push(`${nameOf(message)} became a dead letter out of turn`)
    message.isDone = true
    this.freed(message.key)
  }

  /** Ends the key's delivery by an operator's word. */
  freed(key: string): void {
    const last = this.#last.get(key)
    if (last !== undefined) last.untilMs = 0
  }

  rewound(key: string, position: number, isPaused: (delivery: Delivery) => boolean): void {
    for (const message of this.#byKey.get(key) ?? [])
      if (message.position >= position) message.isDone = false
    const last = this.#last.get(key)
    if (last === undefined) return
    last.isVoid = true
    if (isPaused(last)) last.untilMs = 0
  }

  reset(offsets: readonly number[]): void {
    for (const message of this.messages) message.isDone = message.offset < offsets[message.queueId]!
    this.#last.clear()
  }

  /** Checks that a consumer offset has not passed an open message. */
  offsetIs(queueId: number, offset: number): void {
    for (const message of this.messages)
      if (message.queueId === queueId && message.offset < offset && this.isOpen(message))
        this.violations.push(`the consumer offset has passed ${nameOf(message)}`)
  }
}

export function nameOf({ key, queueId, offset }: Sent): string {
  return `message ${queueId}/${offset} of key ${key}`
}
