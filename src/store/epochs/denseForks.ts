/**
 * The queues whose offsets stayed dense at a fork, and their ends at that time (R-F10). They are
 * saved as values, which members of older versions apply too.
 */
import { isGroupTopic, isLightQueue, isSystemTopic } from '../../protocol/index.ts'
import { jsonValues, type PutValue, ValueMap } from '../values/valueMap.ts'

/** Keys are `<first offset of the epoch>:<name of the part>`. */
export const DENSE_FORKS_NAMESPACE = 'denseForks'
const PARTS = new ValueMap(DENSE_FORKS_NAMESPACE, jsonValues<Part>())
/** Gateways add up the epochs of these forks (R-F12), and that sum must stay below 2^52. */
const FORKS_KEPT = 16
/** Size at which a part ends, characters. It keeps a command within the smallest entry. */
const PART_LENGTH = 16_000
/** Number of parts above which no topic is added to an epoch that has begun. */
const PARTS_MAX = 2_000

/**
 * The ends of a topic's queues by id. null stands for a queue, or for all of them, that leaps.
 * Further queues did not exist, so they ended at 0.
 */
export type TopicEnds = readonly [topic: string, ends: readonly (number | null)[] | null]

interface Part {
  /** Start of the epoch, ms since 1970. */
  readonly timeMs: number
  /** Whether unlisted topics stay dense too. */
  readonly isForAll: boolean
  readonly topics: readonly TopicEnds[]
}

/** A fork at which a queue stayed dense. */
export interface DenseFork {
  /** First offset of the epoch that began with it. */
  readonly epoch: number
  /** ms since 1970. */
  readonly timeMs: number
  /** The queue's end at the fork. Higher offsets may have been used by lost messages. */
  readonly end: number
}

interface Epoch {
  readonly firstOffset: number
  readonly timeMs: number
}

/** The queues that stay dense in one epoch. */
export class DenseQueues {
  readonly epoch: Epoch
  readonly topics: Map<string, TopicEnds[1]>
  readonly isForAll: boolean

  constructor(epoch: Epoch, topics: Iterable<TopicEnds>, isForAll: boolean) {
    this.epoch = epoch
    this.topics = new Map(topics)
    this.isForAll = isForAll
  }

  /** Returns the queue's end at the fork; null if it leaps. */
  endOf(topic: string, queueId: number): number | null {
    const ends = this.topics.get(topic)
    if (ends === undefined) return this.isForAll && mayStayDense(topic) ? 0 : null
    return ends === null ? null : queueId < ends.length ? (ends[queueId] ?? null) : 0
  }
}

/** Returns false for the kinds of topics whose offsets no program counts. */
export function mayStayDense(topic: string): boolean {
  return !(isSystemTopic(topic) || isGroupTopic(topic) || isLightQueue(topic))
}

const NO_FORKS: readonly DenseFork[] = []

/** Read-only view of `DenseForks`. */
export type DenseForksView = Readonly<Omit<DenseForks, 'load'>>

export class DenseForks {
  readonly #parts = new Map<string, Part>()
  /** In ascending order of epochs; null after a change. */
  #epochs: DenseQueues[] | null = null

  get isEmpty(): boolean {
    return this.#parts.size === 0
  }

  /** First offset of the last epoch with dense queues; 0 if there is none. */
  get lastEpoch(): number {
    return this.#all().at(-1)?.epoch.firstOffset ?? 0
  }

  /** Returns whether the queue is exempt from the epoch that begins at `firstOffset`. */
  isDenseIn(firstOffset: number, topic: string, queueId: number): boolean {
    for (const each of this.#all())
      if (each.epoch.firstOffset === firstOffset) return each.endOf(topic, queueId) !== null
    return false
  }

  /** Returns the forks at which the queue stayed dense, oldest first. Their ends never decrease. */
  of(topic: string, queueId: number): readonly DenseFork[] {
    let forks = NO_FORKS
    for (const each of this.#all()) {
      const end = each.endOf(topic, queueId)
      if (end === null) continue
      const { firstOffset: epoch, timeMs } = each.epoch
      forks = [...forks, { epoch, timeMs, end: Math.max(end, forks.at(-1)?.end ?? 0) }]
    }
    return forks
  }

  /** Returns the commands that record another fork, and remove the oldest. */
  commandsFor({ epoch, topics, isForAll }: DenseQueues): PutValue[] {
    if (topics.size === 0 && !isForAll) return []
    const parts: TopicEnds[][] = [[]]
    let length = 0
    for (const topic of topics) {
      if (length > PART_LENGTH) {
        parts.push([])
        length = 0
      }
      parts.at(-1)!.push(topic)
      length += JSON.stringify(topic).length
    }
    const oldest = this.#all().at(1 - FORKS_KEPT)?.epoch.firstOffset ?? 0
    const expired = [...this.#parts.keys()].filter(key => Number.parseInt(key, 10) < oldest)
    const { firstOffset, timeMs } = epoch
    return [
      ...parts.map((topics, at) => PARTS.put(`${firstOffset}:${at}`, { timeMs, isForAll, topics })),
      ...expired.map(key => PARTS.put(key, null))
    ]
  }

  /**
   * Returns the command that lets the queues that a topic gets from now on begin at 0, although its
   * `queues` present ones leap. Returns null if there is nothing to change, or no room.
   */
  commandForNewQueues(epoch: Epoch, topic: string, queues: number): PutValue | null {
    const { firstOffset, timeMs } = epoch
    const known = this.#all().find(each => each.epoch.firstOffset === firstOffset)
    if (known?.isForAll === true || known?.topics.has(topic) === true) return null
    if (this.#parts.size >= PARTS_MAX) return null
    const topics: TopicEnds[] = [[topic, Array<null>(queues).fill(null)]]
    return PARTS.put(`${firstOffset}:@${topic}`, { timeMs, isForAll: false, topics })
  }

  load(key: string, value: string | null): void {
    if (value === null) this.#parts.delete(key)
    else this.#parts.set(key, JSON.parse(value) as Part)
    this.#epochs = null
  }

  #all(): DenseQueues[] {
    if (this.#epochs !== null) return this.#epochs
    const epochs = new Map<number, DenseQueues>()
    for (const [key, { timeMs, isForAll, topics }] of this.#parts) {
      const firstOffset = Number.parseInt(key, 10)
      if (!epochs.has(firstOffset))
        epochs.set(firstOffset, new DenseQueues({ firstOffset, timeMs }, [], isForAll))
      for (const [topic, ends] of topics) epochs.get(firstOffset)!.topics.set(topic, ends)
    }
    this.#epochs = [...epochs.values()].sort((a, b) => a.epoch.firstOffset - b.epoch.firstOffset)
    return this.#epochs
  }
}
