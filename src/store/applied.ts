/** Changes made by committed entries, as the broker is told after each apply. */
import type { LightArrival, TakenOver } from './light/lightChanges.ts'
import type { PopCheckpoint } from './pop/pop.ts'
import type { ConsumerOffset } from './state/commands.ts'
import type { TransactionInDoubt } from './transactions/transactions.ts'

/**
 * A queue that got messages in one apply. Valid during the call only. Its offsets are unit numbers,
 * which are lower than those of the messages if the queue has gaps.
 */
export interface Arrival {
  readonly topic: string
  readonly queueId: number
  /** First new queue offset of this batch. */
  readonly arrivedFrom: number
  /** End of the queue: one past its last message. */
  readonly maxOffset: number
  /** Whether any of the new messages has one of these tag hashes. */
  arrivedMatches(tagHashes: ReadonlySet<number>): boolean
}

/**
 * A message with a UNIQ_KEY that an earlier leader appended and may not have acknowledged. Valid
 * during the call only.
 */
export interface InheritedMessage {
  readonly bytes: Uint8Array
  /** Start of the stored message in `bytes`. */
  readonly at: number
  /** Log time of its entry, ms. */
  readonly timeMs: number
}

export interface TablesChange {
  topics: boolean
  /** Names of deleted topics. One may have been created again since. */
  deletedTopics: string[]
  /** Names of changed topics that are static. */
  staticTopics: string[]
  groups: boolean
  brokerConfig: boolean
  /** Values of `putValue`. */
  values: boolean
}

/** One value for each apply that changed any of it; valid during the call only. */
export interface Applied {
  /** Queues that got messages. */
  readonly arrivals: readonly Arrival[]
  /** Light queues that got messages: one for each message. */
  readonly lightArrivals: readonly LightArrival[]
  /** Clients that lost a light queue to another one. */
  readonly takenOver: readonly TakenOver[]
  readonly tables: Readonly<TablesChange>
  /** Consumer offsets that were set back, or whose setting ended a batch in order. */
  readonly offsetsBack: readonly ConsumerOffset[]
  /** Earliest due time of the new timed messages; infinite if there are none. */
  readonly earliestTimerMs: number
  /** Batches that pops took. */
  readonly pops: readonly PopCheckpoint[]
  /** New half messages. */
  readonly transactions: readonly TransactionInDoubt[]
  /**
   * While this node takes over the leadership: messages its predecessor may not have answered for.
   */
  readonly inherited: readonly InheritedMessage[]
}

/** Collects them during an apply. */
export class CollectedChanges implements Applied {
  arrivals: readonly Arrival[] = []
  readonly lightArrivals: LightArrival[] = []
  takenOver: readonly TakenOver[] = []
  readonly tables: TablesChange = {
    topics: false,
    deletedTopics: [],
    staticTopics: [],
    groups: false,
    brokerConfig: false,
    values: false
  }
  offsetsBack: readonly ConsumerOffset[] = []
  earliestTimerMs: number = Number.POSITIVE_INFINITY
  pops: readonly PopCheckpoint[] = []
  readonly transactions: TransactionInDoubt[] = []
  readonly inherited: InheritedMessage[] = []

  get isEmpty(): boolean {
    const { topics, groups, brokerConfig, values } = this.tables
    return (
      this.arrivals.length === 0 &&
      this.lightArrivals.length === 0 &&
      this.takenOver.length === 0 &&
      this.pops.length === 0 &&
      this.offsetsBack.length === 0 &&
      this.transactions.length === 0 &&
      this.inherited.length === 0 &&
      this.earliestTimerMs === Number.POSITIVE_INFINITY &&
      !(topics || groups || brokerConfig || values)
    )
  }
}
