import { getStoreTimestamp, popRetryTopics, retryMarkOf } from '../../../protocol/index.ts'
import type { PopCheckpoint } from '../../../store/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { type InFlight, placeOf } from './inFlight.ts'
import { givenOut, Taken } from './take.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'config' | 'store'>

/** Time after an election in which clients repeat pops of the former leader, ms. */
const REPEATED_MS = 60_000
/**
 * Share of the invisible time that must be left: the client counts it from the answer on, and is to
 * acknowledge or extend before it ends.
 */
const LEFT_MIN = 0.9

/**
 * Pops of former leaders. If a leader died after the commit and before the answer, the messages are
 * in flight and no client has them. A client that repeats the attempt here gets them at once, and
 * not only when their invisible time is over. Ordered pops do without: their queue is read again.
 */
export class FormerPops {
  readonly #broker: Needs
  readonly #inFlight: InFlight
  readonly #attempts = new Map<number, PopCheckpoint[]>()
  readonly #untilMs: number

  /** Create it when this node leads and has applied all earlier entries. */
  constructor(broker: Needs, inFlight: InFlight) {
    this.#broker = broker
    this.#inFlight = inFlight
    const { platform, store } = broker
    this.#untilMs = platform.clock.monotonicMs() + REPEATED_MS
    for (const checkpoint of store.tables.pops.all()) {
      const { attempt } = checkpoint
      if (attempt === undefined) continue
      const batches = this.#attempts.get(attempt)
      if (batches === undefined) this.#attempts.set(attempt, [checkpoint])
      else batches.push(checkpoint)
    }
  }

  /**
   * Returns the messages that a former leader took for this attempt; null if there are none, or its
   * client has shown that it has them.
   */
  async again(pop: PopRequest, reviveQueueId: number): Promise<Taken | null> {
    if (this.#attempts.size === 0) return null
    if (this.#broker.platform.clock.monotonicMs() > this.#untilMs) this.#attempts.clear()
    const { attempt } = pop
    const batches = attempt === undefined ? undefined : this.#attempts.get(attempt)
    const own = batches?.filter(batch => isOf(batch, pop)) ?? []
    const popTime = Math.max(...own.map(batch => batch.popTime))
    const last = own.filter(batch => batch.popTime === popTime)
    if (last.length === 0) return null
    // The client may have given the messages back just before it repeats the attempt.
    await this.#inFlight.settle()
    const dueMs = this.#broker.store.dates.wallMs() + pop.invisibleMs * LEFT_MIN
    if (!last.every(batch => batch.isWhole && batch.dueMs >= dueMs)) return null
    const taken = new Taken(popTime, reviveQueueId)
    for (const batch of last) await this.#read(pop, taken, batch)
    return taken.queues.length === 0 ? null : taken
  }

  /** Adds a batch, unless a message of it cannot be read: it is given out again when it is due. */
  async #read(pop: PopRequest, taken: Taken, batch: PopCheckpoint): Promise<void> {
    const { store } = this.#broker
    const { group, topic, queueId, startOffset } = batch
    const offsets = batch.offsets()
    const stored: Buffer[] = []
    for (const offset of offsets) {
      const place = await placeOf(store, batch, offset)
      const message = place === null ? null : await store.lookups.messageAt(place)
      if (message === null) return
      stored.push(message)
    }
    const bytes = stored.reduce((sum, message) => sum + message.length, 0)
    taken.count += offsets.length
    taken.bytes += bytes
    taken.queues.push({
      group,
      topic,
      queueId,
      startOffset,
      offsets,
      mark: retryMarkOf(topic),
      messages: givenOut(this.#broker, pop, taken, batch, stored),
      bytes,
      behindBytes: 0,
      lastStoreMs: getStoreTimestamp(stored.at(-1)!, 0),
      done: Promise.resolve(true)
    })
  }
}

/** Returns whether the pop asks for the batch's queue. */
function isOf({ group, topic, queueId }: PopCheckpoint, pop: PopRequest): boolean {
  if (group !== pop.group) return false
  if (topic === pop.topic) return pop.queueId < 0 || pop.queueId === queueId
  return popRetryTopics(pop.topic, group).includes(topic)
}
