import { storedMessages } from '../../broker/index.ts'
import { pause } from '../../platform/index.ts'
import type { StoredMessage } from '../../protocol/index.ts'
import type { QueueRef, Store } from '../../store/index.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { CutoverRecord } from '../live/state.ts'
import { queueName, rangeFrom, rangeOf, readRange, viewMessage } from './readBack.ts'
import { isSame, type Resender } from './resend.ts'

/** The pause until a sent message is looked for again doubles between these values, ms. */
const POLL_MS_MIN = 2
const POLL_MS_MAX = 8_192
/** From this pause on, RocketMQ is asked whether it still dispatches, which is slow, ms. */
const DISPATCH_MS = 512

/** The part of a queue that the group has stored since the cutover. */
export interface NewMessages extends QueueRef {
  readonly first: number
  /** Whether the group has the message before `first`, so that RocketMQ's queue ended there. */
  readonly isContinued: boolean
}

export interface ReturnContext {
  readonly store: Store
  readonly master: RemoteBroker
  readonly resender: Resender
  readonly cutover: CutoverRecord
  /** See `PendingMessages.claim`. */
  claim(delivered: StoredMessage): boolean
  /** Called after each message that was sent or compared. May throw. */
  step(): void
}

/** Consecutive offsets of the group, which are higher by `shift` in RocketMQ. */
interface Run {
  readonly first: number
  end: number
  readonly shift: number
}

/**
 * Sends RocketMQ the new messages of a queue in order, and reads them back. Each carries its offset
 * in the group, so an interrupted rollback resumes without duplicates.
 */
export class QueueReturn {
  readonly queue: NewMessages
  /** Messages that were compared with RocketMQ's. */
  messages = 0
  /** Offsets before `end` whose messages the group no longer returns: cancelled or expired ones. */
  skipped = 0
  /** The group's offset up to which RocketMQ has the queue. */
  end: number
  readonly #context: ReturnContext
  /** RocketMQ's offset up to which its queue was read; null before the first time. */
  #readTo: number | null = null
  /** Number of the messages from before the cutover that RocketMQ's queue does not have. */
  #lacking = 0
  readonly #runs: Run[] = []
  /** Log positions of RocketMQ's messages of which the group has no record. */
  readonly #unknown: number[] = []

  constructor(queue: NewMessages, context: ReturnContext) {
    this.queue = queue
    this.end = queue.first
    this.#context = context
  }

  /** Resolves when RocketMQ has returned all messages before an offset of the group. */
  async copyTo(end: number): Promise<void> {
    const { store, master, resender } = this.#context
    if (this.#readTo === null) await this.#resume(end)
    if (this.end >= end) return
    let sentEnd = 0
    for await (const message of storedMessages(store, this.queue, this.end, end)) {
      await resender.send(message, 'queued', message.queueOffset)
      sentEnd = message.queueOffset + 1
      this.#context.step()
    }
    for (let waitMs = POLL_MS_MIN; ; waitMs *= 2) {
      if (await this.#compare(end)) waitMs = POLL_MS_MIN
      if (this.end >= sentEnd) break
      if (waitMs > POLL_MS_MAX) throw this.#missing(this.end)
      if (waitMs >= DISPATCH_MS) await master.awaitDispatched(null, resender.clock)
      await pause(resender.clock, waitMs)
    }
    this.skipped += end - this.end
    this.end = end
  }

  /** The number of the group's messages that were found in RocketMQ's queue. */
  get found(): number {
    return this.#runs.reduce((sum, { first, end }) => sum + end - first, 0)
  }

  /** Returns RocketMQ's offset for a consumer that would continue at this one of the group. */
  translate(offset: number): number {
    const run = this.#runs.find(({ end }) => offset < end)
    const next = run === undefined ? this.#readTo! : Math.max(offset, run.first) + run.shift
    if (offset >= this.queue.first) return next
    return Math.min(Math.max(0, offset - this.#lacking), next)
  }

  /** Differences between RocketMQ's offsets and the group's, the last one at the queue's end. */
  get shifts(): { readonly first: number; readonly shift: number }[] {
    return [...this.#runs, { first: this.end, shift: this.#readTo! - this.end }]
  }

  /**
   * Stores the messages that only RocketMQ has again, after every consumer's offset. Resolves to
   * their number. Nothing must be copied afterwards.
   */
  async repeatUnknown(): Promise<number> {
    const { master, resender } = this.#context
    for (const position of this.#unknown)
      await resender.send(await viewMessage(master, this.queue.topic, position), 'again', position)
    return this.#unknown.length
  }

  async #resume(end: number): Promise<void> {
    const { master, cutover } = this.#context
    const { first, isContinued } = this.queue
    const range = await rangeFrom(master, this.queue, cutover.masterPosition)
    // RocketMQ deletes queues on its leader only, so another member may lack the messages of a
    // deleted topic that the replaced one has served.
    const isReplaced = master.address === cutover.original.master
    if (isContinued && !isReplaced) this.#lacking = Math.max(0, first - range.first)
    if (isContinued && isReplaced && range.end < first && first < end)
      throw new Error(
        `${queueName(this.queue)} ended at offset ${first} at the cutover, but ends at ${range.end} in ${master.address}`
      )
    this.#readTo = range.first
    if (range.first < range.end) await this.#compare(end)
  }

  /** Reads what is new in RocketMQ's queue. Resolves to whether a returned message was. */
  async #compare(end: number): Promise<boolean> {
    const { store, master, resender } = this.#context
    const before = this.end
    const range = { first: this.#readTo!, end: (await rangeOf(master, this.queue)).end }
    const own = storedMessages(store, this.queue, this.end, end)
    let expected = (await own.next()).value
    for await (const [offset, message] of readRange(master, this.queue, range)) {
      this.#readTo = offset + 1
      const origin = resender.originOf(message, 'queued')
      if (origin === null) {
        if (resender.originOf(message, 'again') === null && !this.#context.claim(message))
          this.#unknown.push(message.physicalOffset)
        continue
      }
      // It was stored twice, or belongs to a deleted topic of this name.
      if (origin < this.end) continue
      if (expected !== undefined && origin >= expected.queueOffset) {
        if (origin > expected.queueOffset) throw this.#missing(expected.queueOffset)
        if (!isSame(message, expected))
          throw new Error(
            `${queueName(this.queue)}: RocketMQ has changed the message of offset ${origin}`
          )
        this.messages += 1
        expected = (await own.next()).value
      }
      const last = this.#runs.at(-1)
      this.skipped += origin - this.end
      this.end = origin + 1
      if (last?.end === origin && last.shift === offset - origin) last.end = this.end
      else this.#runs.push({ first: origin, end: this.end, shift: offset - origin })
      this.#context.step()
    }
    return this.end > before
  }

  #missing(offset: number): Error {
    return new Error(
      `${queueName(this.queue)}: RocketMQ does not return the message of offset ${offset}`
    )
  }
}
