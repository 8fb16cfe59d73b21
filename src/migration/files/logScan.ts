/** The first of two passes over a RocketMQ log: determines which messages to import. */
import { getOrInsert } from '../../platform/index.ts'
import { MessageSysFlag, type RecordCounts, type Tally } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import {
  belongsToQueue,
  feedsLightQueues,
  SCHEDULE_TOPIC,
  StoredMessageView,
  TIMER_TOPIC
} from '../../store/parts.ts'
import { LoggedTimers } from './loggedTimers.ts'
import { LoggedTransactions } from './loggedTransactions.ts'
import { PopsInFlight } from './popsInFlight.ts'
import { NO_RECORDS, recordKind, stateIn } from './recordKinds.ts'
import { type QueueStarts, ServedQueues } from './servedQueues.ts'
import { SourceError, type SourceLog } from './sourceLog.ts'
import type { SourceSettings } from './sourceSettings.ts'
import { decodeView, readTimer, retryDigest } from './sourceTimer.ts'

/** Like `recordKind`, but a POP checkpoint in the timer wheel counts as a POP record. */
export function kindOfRecord(topic: string, message: StoredMessageView): keyof RecordCounts {
  const isPop = topic === TIMER_TOPIC && stateIn(readTimer(message).topic) === 'pops'
  return isPop ? 'pops' : recordKind(topic)
}

/** Whether RocketMQ uses the topic for state that is kept elsewhere or renumbered here. */
export function isRocketMqStateTopic(topic: string): boolean {
  return stateIn(topic) !== null
}

/**
 * Whether the message belongs to a queue. Throws SourceError for a queue type that only RocketMQ
 * has.
 */
export function isQueued(topic: string, sysFlag: number): boolean {
  if ((sysFlag & MessageSysFlag.innerBatch) !== 0)
    throw new SourceError(`${topic} is a topic of BatchCQ queues, which cannot be imported`)
  return belongsToQueue(sysFlag)
}

/** Messages of a queue in the log. */
export interface SourceQueue {
  /** Offset of its first message, and one past its last. */
  first: number
  next: number
  /** Number of its records, which is smaller than that range if there is a gap. */
  count: number
  /** Messages before this byte belong to a deleted topic of the same name. */
  sinceByte: number
  /** Store time of its last message. */
  lastTimeMs: number
  /** Whether its first message follows all that RocketMQ has dispatched. */
  readonly isUndispatched: boolean
  /** The first offsets that the log lacks. That is harmless if the topic was deleted later. */
  gap?: string
}

export interface LogScan {
  readonly queues: ReadonlyMap<string, ReadonlyMap<number, SourceQueue>>
  /** Start bytes of the half messages whose transactions are unresolved. */
  readonly halves: ReadonlySet<number>
  /** Due times of the messages in the timer wheel, by start byte. */
  readonly timers: ReadonlyMap<number, number>
  readonly records: RecordCounts
  /** A message counts as done if RocketMQ would deliver it to nobody. */
  readonly tallies: Readonly<Record<'messages' | 'timers' | 'transactions', Tally>>
  readonly popped: readonly ConsumerOffset[]
  /** Number of messages in `queues`. */
  readonly messages: number
  /** Size of all messages of these topics. */
  readonly bytes: number
  /** Messages of topics that do not exist any more. */
  readonly unknown: number
  /**
   * Topics of skipped messages that follow all dispatched ones. Only the files of controller mode
   * would show that they are unconfirmed, and not of a deleted topic.
   */
  readonly undispatchedTopics: readonly string[]
  /** Whether messages are in light message queues. */
  readonly hasLightQueues: boolean
  /**
   * Whether the log ends with records that the broker dispatches only when it is elected again: a
   * leader that stops after its followers cannot confirm its last ones.
   */
  readonly hasUnconfirmed: boolean
  /** End of the last message, as a position in RocketMQ's log. */
  readonly endPosition: number
  readonly firstTimeMs: number
  readonly lastTimeMs: number
}

export async function scanLog(
  log: SourceLog,
  settings: SourceSettings,
  queueStarts: QueueStarts,
  progress: (bytes: number) => void
): Promise<LogScan> {
  const scanner = new Scanner(settings, new ServedQueues(queueStarts), log.isLedger)
  for await (const { bytes, starts, firstByte } of log.blocks()) {
    for (const at of starts) scanner.see(bytes, at, firstByte + at)
    progress(firstByte + starts.at(-1)!)
  }
  await scanner.settlePops(log)
  return scanner.result()
}

class Scanner {
  readonly #settings: SourceSettings
  readonly #served: ServedQueues
  /** Log position up to which the records are known to be confirmed. */
  readonly #confirmedTo: number
  readonly #queues = new Map<string, Map<number, SourceQueue>>()
  readonly #transactions = new LoggedTransactions(() => this.#byte)
  readonly #timers = new LoggedTimers()
  readonly #records = { ...NO_RECORDS }
  readonly #pops = new PopsInFlight()
  readonly #message = new StoredMessageView()
  #byte = 0
  /** Delayed messages that were delivered, and records that belong to no queue. */
  #spent = 0
  #unknown = 0
  #hasLightQueues = false
  #endPosition = 0
  #importedBytes = 0
  #firstTimeMs = 0
  #lastTimeMs = 0

  constructor(settings: SourceSettings, served: ServedQueues, isLedger: boolean) {
    this.#confirmedTo =
      isLedger || settings.hasEpochs ? settings.queuedTo : Number.POSITIVE_INFINITY
    this.#served = served
    this.#settings = settings
  }

  see(bytes: Buffer, at: number, byte: number): void {
    const message = this.#message
    message.read(bytes, at, bytes.length)
    message.scanProperties()
    const topic = bytes.toString('utf8', message.topicStart, message.topicEnd)
    this.#lastTimeMs = Math.max(this.#lastTimeMs, message.storeTimestamp)
    this.#endPosition = Math.max(this.#endPosition, message.physicalOffset + message.size)
    if (this.#firstTimeMs === 0) this.#firstTimeMs = message.storeTimestamp
    this.#byte = byte
    const kind = kindOfRecord(topic, message)
    this.#records[kind] += 1
    this.#transactions.see(topic, message)
    this.#timers.see(topic, message, byte)
    if (kind === 'pops') this.#pops.add(bytes, message)
    if (kind !== 'queues') return
    if (!this.#settings.topics.has(topic)) this.#unknown += 1
    else if (isQueued(topic, message.sysFlag)) this.#seeOrdinary(topic, byte)
    else this.#spent += 1
  }

  #seeOrdinary(topic: string, byte: number): void {
    const { queueId, storeTimestamp: lastTimeMs } = this.#message
    const queueOffset = this.#served.place(topic, this.#message)
    if (queueOffset === null) {
      this.#unknown += 1
      return
    }
    if (topic === SCHEDULE_TOPIC && queueOffset < (this.#settings.delays.get(queueId + 1) ?? 0)) {
      this.#spent += 1
      return
    }
    this.#pops.seeQueued(topic, this.#message)
    this.#importedBytes += this.#message.size
    if (this.#message.lightOffsetsEnd > 0 && feedsLightQueues(topic)) this.#hasLightQueues = true
    const queues = getOrInsert(this.#queues, topic, () => new Map())
    const queue = queues.get(queueId)
    const next = queueOffset + 1
    if (queue === undefined || queueOffset < queue.next) {
      this.#unknown += queue?.count ?? 0
      const isUndispatched = this.#message.physicalOffset >= this.#settings.queuedTo
      queues.set(queueId, {
        first: queueOffset,
        sinceByte: byte,
        next,
        count: 1,
        lastTimeMs,
        isUndispatched
      })
      return
    }
    if (queueOffset > queue.next) queue.gap ??= `${queue.next} to ${queueOffset - 1}`
    queue.next = next
    queue.count += 1
    queue.lastTimeMs = lastTimeMs
  }

  /** Ends the popped messages that have a retry. Reads the log again to compare them. */
  async settlePops(log: SourceLog): Promise<void> {
    if (this.#pops.retryCount === 0) return
    const digests = new Map<string, string | null>()
    for (const { topic, queueId, left } of this.#pops.due(this.#lastTimeMs))
      for (const offset of left) digests.set(`${topic}/${queueId}/${offset}`, null)
    const message = this.#message
    for await (const { bytes, starts } of digests.size === 0 ? [] : log.blocks())
      for (const at of starts) {
        message.read(bytes, at, bytes.length)
        const topic = bytes.toString('utf8', message.topicStart, message.topicEnd)
        const key = `${topic}/${message.queueId}/${message.queueOffset}`
        if (digests.has(key)) digests.set(key, retryDigest(decodeView(message)))
      }
    await this.#pops.dropRetried(
      ({ topic, queueId }) => this.#queues.get(topic)?.get(queueId)?.first ?? 0,
      async ({ topic, queueId }, offset) => digests.get(`${topic}/${queueId}/${offset}`) ?? null
    )
  }

  /**
   * Whether the queue belongs to a deleted topic: the topic was recreated, and the queue has
   * received no message since.
   */
  #isDeleted(topic: string, queueId: number, { lastTimeMs, isUndispatched }: SourceQueue): boolean {
    if (isUndispatched && Number.isFinite(this.#confirmedTo)) return false
    const { queueEnds, queuedUntilMs } = this.#settings
    return lastTimeMs <= queuedUntilMs && (queueEnds.get(topic)?.get(queueId) ?? 0) === 0
  }

  result(): LogScan {
    let messages = 0
    const undispatchedTopics = new Set<string>()
    for (const [topic, queues] of this.#queues) {
      for (const [queueId, queue] of queues) {
        const { count } = queue
        if (this.#isDeleted(topic, queueId, queue)) {
          queues.delete(queueId)
          this.#unknown += count
          if (queue.isUndispatched) undispatchedTopics.add(topic)
        } else if (queue.gap === undefined) messages += count
        else
          throw new SourceError(
            `${topic}, queue ${queueId}: the log has no messages ${queue.gap}: use the store of another replica`
          )
      }
    }
    return {
      queues: this.#queues,
      halves: new Set(this.#transactions.open()),
      timers: new Map(Array.from(this.#timers.pending(), ([byte, { dueMs }]) => [byte, dueMs])),
      records: this.#records,
      tallies: {
        messages: {
          accepted: this.#records.queues,
          done: this.#unknown + this.#spent,
          pending: messages
        },
        timers: this.#timers.tally(),
        transactions: this.#transactions.tally()
      },
      popped: this.#pops.first(),
      messages,
      bytes: this.#importedBytes,
      unknown: this.#unknown,
      undispatchedTopics: [...undispatchedTopics],
      hasLightQueues: this.#hasLightQueues,
      hasUnconfirmed: this.#endPosition > this.#confirmedTo,
      endPosition: this.#endPosition,
      firstTimeMs: this.#firstTimeMs,
      lastTimeMs: this.#lastTimeMs
    }
  }
}
