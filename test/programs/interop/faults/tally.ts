/** One application's figures for the sends that ended in a period. */
export interface Figures {
  readonly sent: number
  readonly failed: number
  /** Acknowledged messages that no handler completed. */
  readonly lost: number
  /** Completions of a message after its first. */
  readonly duplicated: number
  /** Acknowledged messages that first arrived after a later one. */
  readonly reordered: number
  /** Longest time from an acknowledgement to the first call of the handler. */
  readonly deliveryMs: number
  /** Longest time from an acknowledgement to the arrival of that message or a later one. */
  readonly stallMs: number
  /** Longest time without a new message. */
  readonly silenceMs: number
}

/** So many consecutive messages cover all queues. */
const FLOWING_MESSAGES = 12
/** The first number of a second release, whose messages have a new tag. */
export const RELEASE_NUMBERS = 1_000_000
/** The most sends of an application that are in flight. */
const IN_FLIGHT_MAX = 3

const hasNewTag = (number: number): boolean => number >= RELEASE_NUMBERS

/** Counts the events of one application. */
export class Tally {
  readonly #sentMs = new Map<number, number>()
  readonly #failedMs: number[] = []
  /** In the order of arrival. */
  readonly #arrivedMs = new Map<number, number>()
  readonly #completions = new Map<number, number>()
  /** Messages with the new tag that were sent before the group was owed it. */
  readonly #optional: number[] = []
  #optionalMax = Number.POSITIVE_INFINITY

  get hasSentNewTag(): boolean {
    return this.#optional.length > 0
  }

  get hasReceivedNewTag(): boolean {
    return [...this.#arrivedMs.keys()].some(hasNewTag)
  }

  /** The number of optional messages that have not arrived. */
  get skipped(): number {
    return this.#optional.filter(number => !this.#arrivedMs.has(number)).length
  }

  /** The acknowledged messages that have not arrived, oldest first. */
  get backlog(): number[] {
    return [...this.#sentMs.keys()].filter(number => !this.#arrivedMs.has(number))
  }

  /** Counts all messages as lost until they are completed again, and returns them. */
  requireAgain(): number[] {
    this.#completions.clear()
    this.#arrivedMs.clear()
    return this.backlog
  }

  /** Counts the messages with the new tag whose sends begin from now on. */
  requireNewTag(): void {
    this.#optionalMax = Math.min(this.#optionalMax, this.#optional.length + IN_FLIGHT_MAX)
  }

  add(event: string, number: number, atMs: number): void {
    const isOptional = hasNewTag(number) && this.#optional.length < this.#optionalMax
    if (event === 'sent' && isOptional) this.#optional.push(number)
    else if (event === 'sent') this.#sentMs.set(number, atMs)
    else if (event === 'failed') this.#failedMs.push(atMs)
    else if (!this.#arrivedMs.has(number)) this.#arrivedMs.set(number, atMs)
    if (event === 'got') this.#completions.set(number, (this.#completions.get(number) ?? 0) + 1)
  }

  /** Returns whether consecutive messages that were acknowledged after `fromMs` have arrived. */
  flowsSince(fromMs: number): boolean {
    let run = 0
    for (const [number, atMs] of this.#sentMs) {
      run = atMs >= fromMs && this.#arrivedMs.has(number) ? run + 1 : 0
      if (run === FLOWING_MESSAGES) return true
    }
    return false
  }

  figures(fromMs: number, toMs: number): Figures {
    const isWithin = (atMs: number): boolean => atMs >= fromMs && atMs <= toMs
    const sent = new Map([...this.#sentMs].filter(([, atMs]) => isWithin(atMs)))
    const completions = [...sent.keys()].map(number => this.#completions.get(number) ?? 0)
    const arrived = [...this.#arrivedMs].filter(([number]) => sent.has(number))
    const deliveryMs = Math.max(0, ...arrived.map(([number, atMs]) => atMs - sent.get(number)!))
    const stallsMs = [...sent].map(
      ([number, atMs]) => (arrived.find(([other]) => other >= number)?.[1] ?? toMs) - atMs
    )
    const times = [fromMs, ...[...this.#arrivedMs.values()].filter(isWithin), toMs]
    const gapsMs = times.slice(1).map((atMs, index) => atMs - times[index]!)
    return {
      sent: sent.size,
      failed: this.#failedMs.filter(isWithin).length,
      lost: completions.filter(count => count === 0).length,
      duplicated: completions.reduce((sum, count) => sum + Math.max(0, count - 1), 0),
      reordered: countReordered(arrived.map(([number]) => number)),
      deliveryMs: Math.round(deliveryMs),
      stallMs: Math.round(Math.max(0, ...stallsMs)),
      silenceMs: Math.round(Math.max(...gapsMs))
    }
  }
}

/** Counts the numbers that follow a higher one of the same release. */
function countReordered(numbers: readonly number[]): number {
  const byRelease = [...numbers.filter(number => !hasNewTag(number)), ...numbers.filter(hasNewTag)]
  return byRelease.filter((number, index) => number < (byRelease[index - 1] ?? 0)).length
}
