import { KeyedMutex } from '../../../platform/index.ts'
import {
  ByteRange,
  decodeProperties,
  type Frame,
  findProperty,
  JobHeader,
  JobRequestCode,
  MessageProperty,
  offsetMessageId,
  optionalInt,
  optionalText,
  type RemotingCommand,
  ResponseCode,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Caller, Handler, HandlerResult } from '../../core/handler.ts'
import type { ProduceContext } from '../context.ts'
import type { SendRejection } from '../intake/index.ts'
import { recallHandle } from '../intake/recallHandle.ts'
import { type SendPath, type StoredSend, sendWith } from '../send/index.ts'
import { illegal, keyRejection, topicRejection } from './checks.ts'
import { type DeduplicationKey, duplicateOf, markerLifeMs, searchStartMs } from './duplicates.ts'
import { holdLog, isLogHeld } from './holdLog.ts'
import { MarkedSends } from './markedSends.ts'
import { markerName, mayHaveMarker } from './markers.ts'

const MS_PER_HOUR = 3_600_000
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)

type JobOptions = Pick<JobHeader, 'topic' | 'priority' | 'deduplicationKey' | 'withinMs'>

/** Serves SEND_JOB: sends with a priority or a deduplication key. */
export class JobSends {
  readonly #path: SendPath
  readonly #broker: ProduceContext
  readonly #marked: MarkedSends
  /** A send must see what earlier sends with the same key have stored. */
  readonly #mutex = new KeyedMutex()
  readonly #header = new JobHeader()
  readonly #range = new ByteRange()

  constructor(broker: ProduceContext, path: SendPath) {
    this.#broker = broker
    this.#path = path
    this.#marked = new MarkedSends(broker)
  }

  /** The general path. With `lookUpOnly`, it only looks for a duplicate. */
  readonly handler: Handler<ProduceContext> = {
    code: JobRequestCode.SEND_JOB,
    needsLeader: true,
    handle: (request, caller) => this.#handle(request, caller)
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

  #handle(original: RemotingCommand, caller: Caller): HandlerResult {
    const path = this.#path
    const fields = original.extFields
    const topic = requiredText(fields, 'b')
    const priority = optionalInt(fields, 'priority')
    const deduplicationKey = optionalText(fields, 'deduplicationKey')
    const withinMs = deduplicationKey === null ? 0 : requiredLong(fields, 'withinMs')
    const rejection = this.#rejection({ topic, priority, deduplicationKey, withinMs })
    if (rejection !== null) return path.responses.rejection(rejection, original.version)
    // A delayed message loses its priority, but keeps the queue.
    const queue = priority === null ? {} : { e: String(priority) }
    const request = { ...original, extFields: { ...fields, ...queue, m: 'false' } }
    if (deduplicationKey === null) return sendWith(path, request, caller, this.#broker, null)
    const key = { name: markerName('sent', topic, deduplicationKey), withinMs }
    return this.#mutex.run(key.name, async () => {
      await this.#marked.settled(key.name)
      const isLookup = optionalText(fields, 'lookUpOnly') === 'true'
      return await (isLookup ? this.#lookUp(key) : this.#sendOnce(request, caller, key))
    })
  }

  async #lookUp(key: DeduplicationKey): Promise<RemotingCommand> {
    const first = await duplicateOf(this.#broker.store, key, null)
    if (first === null) return response(ResponseCode.QUERY_NOT_FOUND)
    return responseOf(first, this.#path, this.#broker)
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
    const properties = decodeProperties(Buffer.from(optionalText(request.extFields, 'i') ?? ''))
    const ownId = properties.get(MessageProperty.UNIQ_KEY)
    if (ownId === undefined)
      return path.responses.rejection(illegal('the message has no UNIQ_KEY'), request.version)
    const first = await duplicateOf(store, key, ownId)
    if (first !== null) return responseOf(first, path, this.#broker)
    await holdLog(store, store.lookups.endPosition, markerLifeMs(key.withinMs))
    return await sendWith(path, request, caller, this.#broker, (message, waiter) =>
      this.#marked.append(term, key.name, message, waiter)
    )
  }
}

function tooLong(withinMs: number, config: ProduceContext['config']): SendRejection | null {
  const { deduplicationReservedTime, fileReservedTime } = config.values
  const maxMs = Math.max(deduplicationReservedTime, fileReservedTime) * MS_PER_HOUR
  if (withinMs >= 1 && withinMs <= maxMs) return null
  return illegal(`withinMs must be 1 to ${maxMs}: see the brokers' deduplicationReservedTime`)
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
