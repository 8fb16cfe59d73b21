/**
 * Turns a survey into the cut up to which messages are deleted, and into the starts of the queues
 * that outlive it. A cut is the end of a moved segment, or of a segment of the log.
 */
import { type Clock, endOfTick, partitionPointIn } from '../../platform/index.ts'
import {
  isTopic,
  type KeptStarts,
  LIGHT_QUEUES,
  type MovedSegment,
  ownerOf,
  rangeAt
} from '../metadata/moved.ts'
import { keptFrom, type Sacrifice } from './decision.ts'
import type { QueueFacts, Survey } from './survey.ts'
import { QUEUES_PER_TICK, type RangeOf, type TrimRange } from './unconsumed.ts'

export interface PlanContext {
  readonly clock: Clock
  readonly survey: Survey
  /** The position from which the log, or tiered storage, has all messages. */
  readonly logStart: number
  /** The log position before which the broker's retention has passed. */
  readonly expiredEnd: number
  readonly moved: readonly MovedSegment[]
}

export interface Outcome {
  /** The new start of each topic that has one. */
  readonly starts: ReadonlyMap<string, KeptStarts>
  /** The first position in the log that a start keeps; infinite if there is none. */
  readonly movedFrom: number
  readonly deleted: RangeOf
}

export class Plan {
  readonly #context: PlanContext
  readonly #sacrifices: ReadonlyMap<string, Sacrifice> | null

  /** `sacrifices`: null if the disks have enough space. */
  constructor(context: PlanContext, sacrifices: ReadonlyMap<string, Sacrifice> | null = null) {
    this.#context = context
    this.#sacrifices = sacrifices
  }

  /** Resolves to the first of these ascending cuts that frees enough, or else to the last. */
  async cutFor(neededBytes: number, cuts: readonly number[]): Promise<number> {
    const isShort = async (at: number): Promise<boolean> =>
      (await this.#freedBytes(cuts[at]!)) < neededBytes
    const last = cuts.length - 1
    // Each trial searches many queues, and the first cut in the log is the usual result.
    let low = 0
    let high = Math.max(
      0,
      cuts.findIndex(cut => cut > this.#context.logStart)
    )
    for (let step = 1; high < last && (await isShort(high)); step *= 2)
      [low, high] = [high + 1, Math.min(last, high + step)]
    return cuts[await partitionPointIn(low, high, isShort)] ?? 0
  }

  /** Resolves to the bytes of the log before a cut that would be moved. */
  movedBytes(cut: number): Promise<number> {
    const { survey, logStart } = this.#context
    return this.#sum(facts =>
      survey.bytesIn(facts, Math.max(logStart, this.#from(facts, cut)), cut)
    )
  }

  /** Resolves to the bytes of the log before a cut that have expired. */
  expiredBytes(cut: number): Promise<number> {
    const { survey, logStart } = this.#context
    return this.#sum(facts => survey.bytesIn(facts, logStart, Math.min(cut, facts.expiredEnd)))
  }

  /** Resolves to the log's first message that is kept after a cut, but at most to `limit`. */
  async firstKept(cut: number, limit: number): Promise<number> {
    const { survey, logStart } = this.#context
    let first = limit
    for (const facts of survey.topics.flatMap(({ queues }) => queues)) {
      const from = Math.max(logStart, this.#from(facts, cut))
      if (from < first) first = Math.min(first, await survey.firstFrom(facts, from))
    }
    return first
  }

  /** Resolves to the result if the sacrifices end at `cut`, and the log then starts at `trimTo`. */
  async outcome(cut: number, trimTo: number): Promise<Outcome> {
    const { survey, logStart, expiredEnd } = this.#context
    const starts = new Map<string, Record<string, number>>()
    const ranges = new Map<string, TrimRange>()
    let movedFrom = Number.POSITIVE_INFINITY
    await this.#sum(async facts => {
      const { topic, key, start } = facts
      const from = this.#from(facts, cut)
      const to = Math.min(from, trimTo)
      const range = { from: start, early: Math.min(to, Math.max(start, expiredEnd)), to }
      if (to > start) ranges.set(`${topic} ${key}`, range).set(topic, range)
      const first = from < trimTo ? await survey.firstFrom(facts, from) : trimTo
      if (first >= trimTo) return 0
      starts.set(topic, Object.assign(starts.get(topic) ?? {}, { [key]: first }))
      if (movedFrom > logStart && trimTo > logStart)
        movedFrom = Math.min(movedFrom, await survey.firstFrom(facts, Math.max(first, logStart)))
      return 0
    })
    return { starts, movedFrom, deleted: (name, queueId) => rangeOf(ranges, name, queueId) }
  }

  #from(facts: QueueFacts, cut: number): number {
    const { topic, start, expiredEnd } = facts
    // Only whole files go, or a consumer that drains a backlog would cause many rewrites of each.
    if (this.#sacrifices === null)
      return Math.max(start, rangeAt(this.#context.moved, expiredEnd)?.first ?? expiredEnd)
    // The size of such messages is unknown, so they could not be chosen as the largest.
    const otherwise = isTopic(topic) ? undefined : 'idle'
    return keptFrom(facts, this.#sacrifices.get(topic) ?? otherwise, cut)
  }

  async #freedBytes(cut: number): Promise<number> {
    const { survey, logStart } = this.#context
    const ofMoved = await this.#sum(facts =>
      survey.bytesIn(facts, facts.start, Math.min(logStart, this.#from(facts, cut)))
    )
    // Deleting a consumed message from its queue frees nothing while its marker keeps it.
    const freed = Math.max(0, ofMoved - survey.sharedMovedBytes(cut))
    return freed + Math.max(0, cut - logStart - (await this.movedBytes(cut)))
  }

  async #sum(bytesOf: (facts: QueueFacts) => Promise<number>): Promise<number> {
    let [sum, checked] = [0, 0]
    for (const { queues } of this.#context.survey.topics)
      for (const facts of queues) {
        if (++checked % QUEUES_PER_TICK === 0) await endOfTick(this.#context.clock)
        sum += await bytesOf(facts)
      }
    return sum
  }
}

/** The debts of lite topics apply to all queues of their parent, so any of those has the range. */
function rangeOf(
  ranges: ReadonlyMap<string, TrimRange>,
  name: string,
  queueId: number
): TrimRange | null {
  const owner = ownerOf(name)
  const isShared = owner !== name || name === LIGHT_QUEUES
  return ranges.get(isShared ? owner : `${name} ${queueId}`) ?? null
}
