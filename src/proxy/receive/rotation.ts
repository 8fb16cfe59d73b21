import { type Clock, getOrInsert } from '../../platform/index.ts'

/** How long a broker group is polled while the client may never name another, ms. */
const ROUND_MS = 500

interface Source {
  /** Number of the round in which it was last polled; 0 before the first. */
  round: number
  /** Monotonic time from which it may be probed, ms; infinite during a probe. */
  probeMs: number
  hasMessages: boolean
}

/** Resolves to whether a broker group has messages, without leasing any. */
export type Probe = (brokerName: string) => Promise<boolean>

/**
 * Chooses the broker groups that one client polls for one topic, so that none is left unread. A
 * pop cannot be cancelled, so only one runs at a time. The other groups are probed in the
 * background, where one that does not respond delays nobody.
 */
export class Rotation {
  readonly #clock: Clock
  readonly #sources = new Map<string, Source>()
  readonly #named = new Set<string>()
  #round = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the name in a call. A client that names all groups needs no short rounds. */
  recordName(name: string, readable: readonly string[]): void {
    if (readable.includes(name)) this.#named.add(name)
  }

  /**
   * Returns the least recently polled of the first group and those with messages, and the longest
   * wait there. Without `probe`, all groups are candidates.
   */
  next(names: readonly string[], probe: Probe | null): { brokerName: string; roundMs: number } {
    const hasMessages = (name: string): boolean => this.#source(name).hasMessages
    const [brokerName = '', ...waiting] = names
      .filter((name, at) => at === 0 || probe === null || hasMessages(name))
      .sort((one, other) => this.#source(one).round - this.#source(other).round)
    Object.assign(this.#source(brokerName), { round: ++this.#round, hasMessages: false })
    if (probe !== null)
      for (const name of names.slice(1)) if (name !== brokerName) void this.#probe(name, probe)
    if (waiting.some(name => probe !== null || hasMessages(name))) return { brokerName, roundMs: 0 }
    const isComplete = names.length === 1 || names.every(name => this.#named.has(name))
    return { brokerName, roundMs: isComplete ? Number.POSITIVE_INFINITY : ROUND_MS }
  }

  /** Records that a poll has found messages, so the group probably has more. */
  recordMessages(brokerName: string): void {
    this.#source(brokerName).hasMessages = true
  }

  async #probe(name: string, probe: Probe): Promise<void> {
    const source = this.#source(name)
    const nowMs = this.#clock.monotonicMs()
    if (source.hasMessages || nowMs < source.probeMs) return
    source.probeMs = Number.POSITIVE_INFINITY
    const found = await probe(name).catch(() => null)
    // The first pop sets the offsets of a new consumer group, so it must not wait for a message.
    if (found === true || (found === false && source.round === 0)) source.hasMessages = true
    source.probeMs = nowMs + ROUND_MS / 2
  }

  #source(name: string): Source {
    return getOrInsert(this.#sources, name, () => ({ round: 0, probeMs: 0, hasMessages: false }))
  }
}
