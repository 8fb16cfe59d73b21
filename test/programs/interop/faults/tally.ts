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

/** Counts the events of one application. */
export class Tally {
  readonly #sentMs = new Map<number, number>()
  readonly #failedMs: number[] = []
  /** In the order of arrival. */
  readonly #arrivedMs = new Map<number, number>()
  readonly #completions = new Map<number, number>()

  add(event: string, number: number, atMs: number): void {
    if (event === 'sent') this.#sentMs.set(number, atMs)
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
      reordered: arrived.filter(([number], index) => number < (arrived[index - 1]?.[0] ?? 0))
        .length,
      deliveryMs: Math.round(deliveryMs),
      stallMs: Math.round(Math.max(0, ...stallsMs)),
      silenceMs: Math.round(Math.max(...gapsMs))
    }
  }
}
