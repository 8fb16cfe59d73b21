import { KeyedMutex, LogThrottle } from '../../../platform/index.ts'
import {
  ByteRange,
  decodeProperties,
  type Frame,
  fieldText,
  findProperty,
  JobHeader,
  MessageProperty,
  missing,
  offsetMessageId,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  response,
  type TopicFeature,
  withFields
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Caller, HandlerResult, Handlers } from '../../core/handler.ts'
import { meterCommand } from '../../core/quotas/index.ts'
import type { ProduceContext } from '../context.ts'
import { type SendPath, type StoredSend, sendWith } from '../send/index.ts'
import type { SendRejection } from '../validation/index.ts'
import { recallHandle } from '../validation/recallHandle.ts'
import { illegal, keyRejection, topicRejection } from './checks.ts'
import {
  type DeduplicationKey,
  duplicateOf,
  lastSent,
  markerLifeMs,
  searchStartMs
} from './duplicates.ts'
import { holdLog, isLogHeld } from './holdLog.ts'
import { MarkedSends, type Replaced } from './markedSends.ts'
import { findMarker, MARKER_BYTES, markerName, mayHaveMarker } from './markers.ts'
import { recordDuplicate } from './traceMarkers.ts'

/** Shortest time between two recorded duplicates of a message, in ms. */
const DUPLICATES_APART_MS = 1_000
const MS_PER_HOUR = 3_600_000
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)

const NO_ID = illegal('the message has no UNIQ_KEY')

/** Stores the message of a SEND_UNIQUE. Resolves when the outcome is known. */
export type StoreUnique = (replaced: Replaced | null) => Promise<void>

type JobOptions = Pick<JobHeader, 'topic' | 'priority' | 'deduplicationKey' | 'withinMs'>

/** Serves SEND_JOB: sends with a priority or a deduplication key. */
export class JobSends {
  readonly #path: SendPath
  readonly #broker: ProduceContext
  readonly #marked: MarkedSends
  /** A send must see what earlier sends with the same key have stored. */
  readonly #mutex = new KeyedMutex()
  readonly #duplicates: LogThrottle
  readonly #header = new JobHeader()
  readonly #range = new ByteRange()

  constructor(broker: ProduceContext, path: SendPath) {
    this.#broker = broker
    this.#path = path
    this.#marked = new MarkedSends(broker)
    this.#duplicates = new LogThrottle(broker.platform.clock, DUPLICATES_APART_MS)
  }

  /** The general path. With `lookUpOnly`, it only looks for a duplicate. */
  readonly handler: Handlers<ProduceContext> = {
    SEND_JOB: (request, caller) => this.#handle(request, caller)
  }

  /**
   * The hot path, for a valid send whose key is certainly new. Returns false, having done nothing,
   * if the request needs the general path.
   */
  readonly takeFrame = (frame: Frame, connection: Connection): boolean => {
    const header = this.#header
    const path = this.#path
    if (!path.scan(frame, header) || header.batch || this.#rejection(header) !== null) return false
    header.queueId = header.priority ?? header.queueId
    if (header.deduplicationKey === null) return path.takeScanned(header, frame, connection, null)
    const { propertiesSource: source, propertiesAt: at, propertiesBytes: bytes } = header
    if (!findProperty(source, at, at + bytes, UNIQUE_KEY_NAME, this.#range)) return false
    const { store, term } = this.#broker
    const withinMs = header.withinMs!
    const name = markerName('sent', header.topic, header.deduplicationKey)
    if (this.#mutex.pending(name) > 0 || this.#marked.isPending(name)) return false
    if (mayHaveMarker(store, name, searchStartMs(store, withinMs))) return false
    if (!isLogHeld(store, store.lookups.endPosition, markerLifeMs(withinMs))) return false
    return path.takeScanned(header, frame, connection, (message, waiter) =>
      this.#marked.append(term, name, message, waiter)
    )
  }

  #rejection({ topic, priority, deduplicationKey, withinMs }: JobOptions): SendRejection | null {
    const { topics, config } = this.#broker
    const feature = deduplicationKey === null ? null : 'deduplication'
    const rejection = topicRejection(topic, topics.find(topic), feature, priority)
    if (rejection !== null || deduplicationKey === null) return rejection
    return keyRejection('deduplicationKey', deduplicationKey) ?? tooLong(withinMs ?? 0, config)
  }

  #handle(original: RequestOf<'SEND_JOB'>, caller: Caller): HandlerResult {
    const path = this.#path
    const { b: topic, priority = null, deduplicationKey = null } = original.header
    const withinMs =
      deduplicationKey === null
        ? 0
        : (original.header.withinMs ?? missing(original.header, 'withinMs'))
    const rejection = this.#rejection({ topic, priority, deduplicationKey, withinMs })
    if (rejection !== null) return path.responses.rejection(rejection, original.version)
    const request = asSend(original, priority)
    if (deduplicationKey === null) return sendWith(path, request, caller, this.#broker, null)
    const key = { name: markerName('sent', topic, deduplicationKey), withinMs }
    return this.#mutex.run(key.name, async () => {
      await this.#marked.awaitOutcome(key.name)
      const isLookup = original.header.lookUpOnly === true
      return await (isLookup ? this.#lookUp(key, caller) : this.#sendOnce(request, caller, key))
    })
  }

  /**
   * Serves SEND_UNIQUE. If the key has an earlier message, `decide` calls `store`, or else the send
   * is a duplicate of that message. Sends with one key run one after the other.
   */
  async sendUnique(
    original: RequestOf<'SEND_UNIQUE'>,
    caller: Caller,
    feature: TopicFeature,
    decide: (last: StoredSend, store: StoreUnique) => Promise<void>
  ): Promise<RemotingCommand | null> {
    const path = this.#path
    const broker = this.#broker
    const { b: topic, priority = null, deduplicationKey: key } = original.header
    const request = asSend(original, priority)
    const ownId = ownIdOf(request)
    const rejection =
      topicRejection(topic, broker.topics.find(topic), feature, priority) ??
      keyRejection('deduplicationKey', key) ??
      (ownId === undefined ? NO_ID : null)
    if (rejection !== null) return path.responses.rejection(rejection, original.version)
    const name = markerName('unique', topic, key)
    return await this.#mutex.run(name, async () => {
      await this.#marked.awaitOutcome(name)
      const { store, term, config } = broker
      term.throwIfEnded()
      // The bound avoids a search in tiered storage for each new key.
      const { fileReservedTime, timerMaxDelaySec } = config.values
      const sinceMs = searchStartMs(
        store,
        fileReservedTime * MS_PER_HOUR + timerMaxDelaySec * 1_000
      )
      const last = await lastSent(store, name, sinceMs)
      await holdLog(term, store, store.lookups.endPosition, markerLifeMs(0))
      let result: RemotingCommand | null | undefined
      const storeUnique: StoreUnique = async replaced => {
        result = await sendWith(path, request, caller, broker, (message, waiter) =>
          this.#marked.append(term, name, message, waiter, replaced)
        )
        await this.#marked.awaitOutcome(name)
      }
      if (last === null) await storeUnique(null)
      // The retry of a send that a later one has replaced must not replace that one in turn.
      else if (
        last.key !== ownId &&
        (await findMarker(store, markerName('cancelled', topic, ownId!), sinceMs)) === null
      ) {
        await decide(last, storeUnique)
        if (result === undefined) this.#dropped(last, caller)
      }
      return result === undefined ? responseOf(last!, path, broker) : result
    })
  }

  async #lookUp(key: DeduplicationKey, caller: Caller): Promise<RemotingCommand> {
    const first = await duplicateOf(this.#broker.store, key, null)
    if (first === null) return response(ResponseCode.QUERY_NOT_FOUND)
    this.#dropped(first, caller)
    return responseOf(first, this.#path, this.#broker)
  }

  #dropped({ topic, key }: StoredSend, { account }: Caller): void {
    if (this.#duplicates.isDue(key) && meterCommand(account, MARKER_BYTES, this.#broker) === null)
      recordDuplicate(this.#broker, topic, key)
  }

  /** Stores the message after its marker, unless the marker exists. */
  async #sendOnce(
    request: RemotingCommand,
    caller: Caller,
    key: DeduplicationKey
  ): Promise<RemotingCommand | null> {
    const path = this.#path
    const { store, term } = this.#broker
    term.throwIfEnded()
    const ownId = ownIdOf(request)
    if (ownId === undefined) return path.responses.rejection(NO_ID, request.version)
    const first = await duplicateOf(store, key, ownId)
    if (first !== null && first.key !== ownId) this.#dropped(first, caller)
    if (first !== null) return responseOf(first, path, this.#broker)
    await holdLog(term, store, store.lookups.endPosition, markerLifeMs(key.withinMs))
    return await sendWith(path, request, caller, this.#broker, (message, waiter) =>
      this.#marked.append(term, key.name, message, waiter)
    )
  }
}

function asSend(
  request: RequestOf<'SEND_JOB' | 'SEND_UNIQUE'>,
  priority: number | null
): RemotingCommand {
  // A delayed message loses its priority, but keeps the queue.
  return withFields(request, { ...(priority === null ? {} : { e: priority }), m: false })
}

function ownIdOf(request: RemotingCommand): string | undefined {
  const properties = decodeProperties(Buffer.from(fieldText(request, 'i') ?? ''))
  return properties.get(MessageProperty.UNIQ_KEY)
}

function tooLong(withinMs: number, config: ProduceContext['config']): SendRejection | null {
  const { deduplicationReservedTime, fileReservedTime } = config.values
  const maxMs = Math.max(deduplicationReservedTime, fileReservedTime) * MS_PER_HOUR
  if (withinMs >= 1 && withinMs <= maxMs) return null
  return illegal(
    `deduplicationWindowMs must be 1 to ${maxMs}: see the brokers' deduplicationReservedTime`
  )
}

function responseOf(first: StoredSend, path: SendPath, broker: ProduceContext): RemotingCommand {
  const { topic, key, dueMs } = first
  const { brokerName } = broker.config.settings
  return path.responses.withFields(ResponseCode.SUCCESS, null, {
    firstId: key,
    msgId: offsetMessageId(broker.storeHost, first.physicalOffset),
    queueId: String(first.queueId),
    queueOffset: String(first.queueOffset),
    ...(dueMs === null
      ? {}
      : { recallHandle: recallHandle({ topic, brokerName, dueMs, uniqueKey: key }) })
  })
}
