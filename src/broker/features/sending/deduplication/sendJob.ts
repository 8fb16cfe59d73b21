import { KeyedMutex, LogThrottle } from '../../../../platform/index.ts'
import {
  ByteRange,
  DEDUPLICATION_KEY,
  DEDUPLICATION_WINDOW,
  DEDUPLICATION_WINDOW_MS_DEFAULT,
  decodeProperties,
  type Frame,
  fieldText,
  findProperty,
  JobHeader,
  MessageProperty,
  missing,
  offsetMessageId,
  propertiesText,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  recallHandle,
  response,
  SendHeader,
  sendHeaderFromCommand,
  withFields
} from '../../../../protocol/index.ts'
import type { Connection } from '../../../../remoting/index.ts'
import { CLUSTER } from '../../../../store/index.ts'
import type { Caller, HandlerResult, Handlers } from '../../../core/handler.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import { type SendPath, sendWith } from '../../../produce/send/index.ts'
import type { SendStage } from '../../../produce/stages.ts'
import { illegal, Selector, type SendRejection } from '../../../produce/validation/index.ts'
import type { SlaveAckWaiter } from '../../cluster/slaves/slaveCopies.ts'
import type { StoredSend } from '../sendIds/storedSend.ts'
import { keyRejection, topicRejection } from './checks.ts'
import {
  type DeduplicationKey,
  duplicateOf,
  markerLifeMs,
  searchStartMs,
  uniqueSearchStartMs
} from './duplicates.ts'
import { MarkedSends, type Replaced } from './markedSends.ts'
import { MARKER_BYTES, markerName, mayHaveMarker, relocatedName } from './markers.ts'
import { isLogPinned, pinLog } from './pinLog.ts'
import { recordDuplicate } from './traceMarkers.ts'

/** Shortest time between two recorded duplicates of a message, in ms. */
const DUPLICATES_APART_MS = 1_000
const MS_PER_HOUR = 3_600_000
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)

export const NO_ID = illegal('the message has no UNIQ_KEY')
const UNUSABLE_KEY = illegal(
  `${DEDUPLICATION_KEY} needs a single send of a RocketMQ producer: batches, transactions, jobs and gateways do not support it`
)
const BAD_MODE = { code: ResponseCode.INVALID_PARAMETER, remark: 'mode must be UNIQUE or DEBOUNCE' }

type JobOptions = Pick<JobHeader, 'topic' | 'priority' | 'deduplicationKey' | 'withinMs' | 'mode'>

interface KeySpace {
  /** Why the disks have no space for further keys; null if they have. */
  readonly ofNewKeys: SendRejection | null
}

/** Serves SEND_JOB: sends with a priority or a deduplication key. SEND_UNIQUE builds on it. */
export class JobSends {
  readonly #path: SendPath
  readonly #broker: MetadataContext
  readonly #copies: SlaveAckWaiter | null
  readonly #space: KeySpace
  readonly #marked: MarkedSends
  /** A send must see what earlier sends with the same key have stored. */
  readonly #mutex = new KeyedMutex()
  readonly #duplicates: LogThrottle
  readonly #header = new JobHeader()
  readonly #range = new ByteRange()

  constructor(
    broker: MetadataContext,
    path: SendPath,
    copies: SlaveAckWaiter | null,
    space: KeySpace
  ) {
    this.#space = space
    this.#copies = copies
    this.#broker = broker
    this.#path = path
    this.#marked = new MarkedSends(broker)
    this.#duplicates = new LogThrottle(broker.platform.clock, DUPLICATES_APART_MS)
  }

  /** The general path. With `lookUpOnly`, it only looks for a duplicate. */
  readonly handler: Handlers<MetadataContext> = {
    SEND_JOB: (request, caller) => this.#handle(request, caller)
  }

  readonly send: SendStage = {
    selectedBy: Selector.deduplicationKey,
    handle: (request, caller) => this.#sendWithKey(request, caller),
    // A send that can use the key has it removed by now. A consumer's retry is not a new message.
    check: (_message, { topicName }) => (topicName.startsWith('%') ? null : UNUSABLE_KEY)
  }

  /**
   * Handles a send of a RocketMQ client whose deduplication key is a property. That is not stored,
   * or a consumer that sends the message on would use the key too. Returns null for other sends.
   */
  #sendWithKey(original: RemotingCommand, caller: Caller): HandlerResult {
    const field = propertiesField(original)
    const header = new SendHeader()
    sendHeaderFromCommand(original, header)
    const { topic } = header
    const properties = decodeProperties(header.properties)
    const deduplicationKey = properties.get(DEDUPLICATION_KEY)
    if (deduplicationKey === undefined || topic.startsWith('%')) return null
    // A transaction that was rolled back would keep its key.
    if (header.batch || properties.get(MessageProperty.TRAN_MSG)?.toLowerCase() === 'true')
      return this.rejected(UNUSABLE_KEY, original)
    const withinMs = Number(properties.get(DEDUPLICATION_WINDOW) ?? DEDUPLICATION_WINDOW_MS_DEFAULT)
    const rejection = properties.has(MessageProperty.UNIQ_KEY)
      ? this.rejection({ topic, priority: null, deduplicationKey, withinMs, mode: null })
      : NO_ID
    if (rejection !== null) return this.rejected(rejection, original)
    properties.delete(DEDUPLICATION_KEY)
    properties.delete(DEDUPLICATION_WINDOW)
    const extFields = { ...original.extFields, [field]: propertiesText(properties) }
    const key = { name: markerName('sent', topic, deduplicationKey), withinMs }
    return this.serially(key.name, original, () =>
      this.#sendOnce({ ...original, extFields }, caller, key, null)
    )
  }

  /**
   * The hot path of both requests, for a valid send whose key is certainly new. Returns false,
   * having done nothing, if the request needs the general path.
   */
  readonly takeFrame = (frame: Frame, connection: Connection): boolean => {
    const header = this.#header
    const path = this.#path
    if (!path.scan(frame, header) || header.batch || this.rejection(header) !== null) return false
    const isUnique = header.code === RequestCode.SEND_UNIQUE
    if (isUnique !== (header.mode !== null && header.deduplicationKey !== null)) return false
    header.queueId = header.priority ?? header.queueId
    if (header.deduplicationKey === null) return path.takeScanned(header, frame, connection, null)
    if (this.#space.ofNewKeys !== null) return false
    const { propertiesSource: source, propertiesAt: at, propertiesBytes: bytes } = header
    if (!findProperty(source, at, at + bytes, UNIQUE_KEY_NAME, this.#range)) return false
    const { store, term } = this.#broker
    const withinMs = isUnique ? 0 : header.withinMs!
    const name = markerName(isUnique ? 'unique' : 'sent', header.topic, header.deduplicationKey)
    if (this.#mutex.pending(name) > 0 || this.#marked.isPending(name)) return false
    const sinceMs = isUnique ? uniqueSearchStartMs(this.#broker) : searchStartMs(store, withinMs)
    if (mayHaveMarker(store, name, sinceMs, !isUnique)) return false
    if (isUnique && mayHaveMarker(store, relocatedName(name), sinceMs)) return false
    const { endPosition } = store.lookups
    if (!isLogPinned(store, endPosition, markerLifeMs(withinMs), !isUnique)) {
      if (!isUnique) return false
      // It precedes the message in the log. If it fails, the next send writes it again.
      pinLog(term, store, CLUSTER, endPosition, markerLifeMs(0)).catch(() => {})
    }
    return path.takeScanned(header, frame, connection, (message, waiter) =>
      this.#marked.append(term, name, message, waiter)
    )
  }

  /** Returns why a job's options are invalid, or null. `mode` is null for SEND_JOB. */
  rejection(options: JobOptions): SendRejection | null {
    const { topic, priority, deduplicationKey: key, withinMs, mode } = options
    const { topics, config } = this.#broker
    if (mode !== null && mode !== 'UNIQUE' && mode !== 'DEBOUNCE') return BAD_MODE
    const feature = mode === 'UNIQUE' ? 'uniqueWhileWaiting' : 'deduplication'
    const settings = topics.find(topic)
    const rejection = topicRejection(topic, settings, key === null ? null : feature, priority)
    if (rejection !== null || key === null) return rejection
    return (
      keyRejection('deduplicationKey', key) ??
      (mode === null ? tooLong(withinMs ?? 0, config) : null)
    )
  }

  #handle(original: RequestOf<'SEND_JOB'>, caller: Caller): HandlerResult {
    const path = this.#path
    const { b: topic, priority = null, deduplicationKey = null } = original.header
    const withinMs =
      deduplicationKey === null
        ? 0
        : (original.header.withinMs ?? missing(original.header, 'withinMs'))
    const rejection = this.rejection({ topic, priority, deduplicationKey, withinMs, mode: null })
    if (rejection !== null) return path.responses.rejection(rejection, original.version)
    // A delayed message loses its priority, but keeps the queue.
    const request = asSend(original, priority)
    if (deduplicationKey === null) return sendWith(path, request, caller, this.#broker, null)
    const key = { name: markerName('sent', topic, deduplicationKey), withinMs }
    if (original.header.lookUpOnly === true)
      return this.serially(key.name, original, () => this.#lookUp(key, caller))
    const ownId = propertiesOfSend(request).get(MessageProperty.UNIQ_KEY)
    if (ownId === undefined) return this.rejected(NO_ID, request)
    return this.serially(key.name, original, () => this.#sendOnce(request, caller, key, ownId))
  }

  /** Handles a send after the earlier ones with this marker, when their outcomes are known. */
  async serially(
    name: string,
    request: RemotingCommand,
    task: () => Promise<RemotingCommand | null>
  ): Promise<RemotingCommand | null> {
    const reply = await this.#mutex.run(name, async () => {
      await this.#marked.awaitOutcome(name)
      return await task()
    })
    const copies = this.#copies
    if (copies === null || reply?.code !== ResponseCode.SUCCESS) return reply
    // The reply acknowledges an earlier message, which no slave of this SYNC_MASTER may have yet.
    const wait = propertiesOfSend(request).get(MessageProperty.WAIT) ?? 'true'
    return { ...reply, code: await copies.codeOfStored(wait.toLowerCase() === 'true') }
  }

  /**
   * Stores a message after its marker; call it within `serially`. Resolves with its outcome known.
   */
  async storeMarked(
    term: LeaderTerm,
    name: string,
    request: RemotingCommand,
    caller: Caller,
    replaced: Replaced | null
  ): Promise<RemotingCommand | null> {
    if (this.#space.ofNewKeys !== null) return this.rejected(this.#space.ofNewKeys, request)
    const result = await sendWith(this.#path, request, caller, this.#broker, (message, waiter) =>
      this.#marked.append(term, name, message, waiter, replaced)
    )
    await this.#marked.awaitOutcome(name)
    return result
  }

  rejected(rejection: SendRejection, { version }: RemotingCommand): RemotingCommand {
    return this.#path.responses.rejection(rejection, version)
  }

  /** Returns the response to a send that is dropped as a duplicate, and records that. */
  duplicate(first: StoredSend, { account }: Caller): RemotingCommand {
    const { topic, key } = first
    if (
      this.#duplicates.isDue(key) &&
      this.#broker.quotas.commandRejection(account, MARKER_BYTES) === null
    )
      recordDuplicate(this.#broker, { account }, topic, key)
    return this.responseOf(first)
  }

  /** Returns the response that names an earlier send, and counts the repeat. */
  responseOf(first: StoredSend): RemotingCommand {
    const { topic, key, dueMs } = first
    this.#path.repeats.deduplication_key += 1
    const { brokerName } = this.#broker.config.settings
    return this.#path.responses.withFields(ResponseCode.SUCCESS, null, {
      firstId: key,
      msgId: offsetMessageId(this.#broker.storeHost, first.physicalOffset),
      queueId: String(first.queueId),
      queueOffset: String(first.queueOffset),
      ...(dueMs === null
        ? {}
        : { recallHandle: recallHandle({ topic, brokerName, dueMs, uniqueKey: key }) })
    })
  }

  async #lookUp(key: DeduplicationKey, caller: Caller): Promise<RemotingCommand> {
    const first = await duplicateOf(this.#broker.store, key, null)
    return first === null ? response(ResponseCode.QUERY_NOT_FOUND) : this.duplicate(first, caller)
  }

  /**
   * Stores the message after its marker, unless the marker exists. `ownId` is its UNIQ_KEY if the
   * client assigns one to each call, as ours does; else null.
   */
  async #sendOnce(
    request: RemotingCommand,
    caller: Caller,
    key: DeduplicationKey,
    ownId: string | null
  ): Promise<RemotingCommand | null> {
    const { store, term } = this.#broker
    term.throwIfEnded()
    const first = await duplicateOf(store, key, ownId)
    if (first !== null)
      return first.key === ownId ? this.responseOf(first) : this.duplicate(first, caller)
    await pinLog(term, store, caller, store.lookups.endPosition, markerLifeMs(key.withinMs), true)
    return await this.storeMarked(term, key.name, request, caller, null)
  }
}

export function asSend(
  request: RequestOf<'SEND_JOB' | 'SEND_UNIQUE'>,
  queueId: number | null
): RemotingCommand {
  return withFields(request, { ...(queueId === null ? {} : { e: queueId }), m: false })
}

function propertiesField({ code }: RemotingCommand): 'properties' | 'i' {
  return code === RequestCode.SEND_MESSAGE ? 'properties' : 'i'
}

export function propertiesOfSend(request: RemotingCommand): ReadonlyMap<string, string> {
  return decodeProperties(Buffer.from(fieldText(request, propertiesField(request)) ?? ''))
}

function tooLong(withinMs: number, config: MetadataContext['config']): SendRejection | null {
  const { deduplicationReservedTime, fileReservedTime } = config.values
  const maxMs = Math.max(deduplicationReservedTime, fileReservedTime) * MS_PER_HOUR
  if (withinMs >= 1 && withinMs <= maxMs) return null
  return illegal(
    `deduplicationWindowMs must be 1 to ${maxMs}: see the brokers' deduplicationReservedTime`
  )
}
