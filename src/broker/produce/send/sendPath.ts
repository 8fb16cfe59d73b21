import {
  CLAIMS_WITHOUT_NAMESPACE,
  CommandFlag,
  type Frame,
  isCompacted,
  isGroupTopic,
  isOutOfRetries,
  RETRY_PREFIX,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  SendHeader,
  SignedValues,
  scanSendHeader,
  topicProblem,
  Version
} from '../../../protocol/index.ts'
import type { Connection, RequestHead } from '../../../remoting/index.ts'
import type { AppendFailure } from '../../../store/index.ts'
import { providerOf } from '../../core/singleHook.ts'
import { storedBytes } from '../../core/stats/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import type { SendFeature } from '../stages.ts'
import { NO_SEND_IDS, NO_STAGES, type SendIds } from '../stages.ts'
import { AT_ONCE, SENT, SendValidator } from '../validation/index.ts'
import { type Append, type BatchSender, putBatch, type SendTarget } from './batch.ts'
import { Congestion } from './congestion.ts'
import { LARGE_BYTES_MIN, LargeSends } from './largeSends.ts'
import { SendResponses } from './responses.ts'
import { SendWaiter } from './waiters.ts'

type Needs = Pick<
  MetadataContext,
  | 'platform'
  | 'config'
  | 'store'
  | 'term'
  | 'topics'
  | 'groups'
  | 'limits'
  | 'quotas'
  | 'stats'
  | 'gate'
  | 'admission'
  | 'storeHost'
  | 'server'
>

const PERCENT = 0x25

/**
 * Takes single messages from the frame to the store, and responds to them. The hot path handles
 * messages that need only lookups: a known topic on the leader. Everything else takes the
 * general path (sendHandler.ts), which also ends in `put`.
 */
export class SendPath implements BatchSender {
  readonly responses: SendResponses
  readonly validator: SendValidator
  /** Number of sends that were acknowledged and not stored again, by their evidence. */
  readonly repeats = { send_id: 0, deduplication_key: 0 }
  ids: SendIds = NO_SEND_IDS
  readonly congestion: Congestion
  readonly #largeSends: LargeSends
  readonly #broker: Needs
  /** The feature that has `holdsResponse`. */
  #holder: Pick<SendFeature, 'holdsResponse'> | undefined
  #admitsNamespace: SendFeature['admitsNamespace']
  #unnamedTopics: SendFeature['unnamedTopics']
  readonly #header = new SendHeader()
  /** null without access control. */
  readonly #signed: SignedValues | null

  constructor(broker: Needs) {
    this.#broker = broker
    this.#signed = broker.gate.isOn ? new SignedValues() : null
    this.validator = new SendValidator(broker)
    this.congestion = new Congestion(broker.store, broker.limits, broker.platform.memory)
    this.#largeSends = new LargeSends(broker.platform.clock, broker.store)
    this.responses = new SendResponses(broker)
  }

  /**
   * Adds the hooks that the features have for sends. Call it once, before the start.
   * @throws Error if two features provide a hook that allows only one.
   */
  install(features: readonly SendFeature<never>[]): void {
    for (const { send } of features) if (send !== undefined) this.validator.stages.add(send)
    this.ids = providerOf(features, 'sendIds')?.sendIds ?? NO_SEND_IDS
    this.#admitsNamespace = features.find(each => each.admitsNamespace)?.admitsNamespace
    this.#unnamedTopics = features.find(each => each.unnamedTopics)?.unnamedTopics
    this.#holder = providerOf(features, 'holdsResponse')
  }

  /**
   * Hot path of 10, 310 and 320. Returns false, having done nothing, if the request needs the
   * general path.
   */
  readonly takeFrame = (frame: Frame, connection: Connection): boolean =>
    this.scan(frame, this.#header) && this.takeScanned(this.#header, frame, connection, null)

  /** Reads a header for `takeScanned`. Returns false if the request needs the general path. */
  scan(frame: Frame, into: SendHeader): boolean {
    if (!this.#broker.admission.takesNewWrites || !scanSendHeader(frame, into, this.#signed))
      return false
    const isSettled =
      into.namespace === '' &&
      (!CLAIMS_WITHOUT_NAMESPACE[into.language] || this.#unnamedTopics?.has(into.topic) === true)
    return isSettled || this.#admitsNamespace?.(into) !== false
  }

  /** Like `takeFrame`, for the frame that was scanned last. */
  takeScanned(
    header: SendHeader,
    frame: Frame,
    connection: Connection,
    append: Append | null
  ): boolean {
    const signed = this.#signed
    if ((header.commandFlag & CommandFlag.response) !== 0) return false
    if (header.topic.charCodeAt(0) === PERCENT && !this.#isPlainRetry(header)) return false
    const { topics, gate, quotas, config } = this.#broker
    if (header.brokerName === config.settings.brokerName) connection.hasNamedServer = true
    else if (header.brokerName !== '') return false
    const topic = topics.find(header.topic)
    if (topic === undefined || topics.isBeingCreated(header.topic)) return false
    const { stages, properties } = this.validator
    const own = stages.of(topic)
    // Another group may lead the queue, and gets the whole request.
    if (own !== NO_STAGES && (own.locator ?? own.diverter) !== undefined) return false
    if (this.validator.rejection(topic, header.queueId, connection.remoteAddress) !== null)
      return false
    const { body } = frame
    if (signed !== null && !gate.admits(signed, header.code, body, connection, header.topic, null))
      return false
    const account = signed === null ? '' : quotas.payerOf(signed, header.code, connection)
    if (account === null) return false
    if (header.producerId !== 0) {
      this.ids.bind(header, account)
      if (this.ids.isKnown(header)) return false
    }
    connection.track(header, header.commandFlag, 0)
    const target: SendTarget = {
      usage: account === '' ? null : quotas.of(account),
      user: signed?.accessKey ?? '',
      origin: connection,
      code: header.code,
      connection,
      bornHost: connection.remoteHostBytes,
      topic,
      queueId: header.queueId,
      atOnce: false,
      rewrite: null,
      append
    }
    const rejected = header.batch
      ? putBatch(this, this.#broker, header, body, target)
      : this.put(header, body, target)
    if (rejected === 'notLeader') return false
    if (rejected === null) return true
    if ((properties.selectors & stages.handled) !== 0) return false
    this.#broker.stats.latencies?.add(header.code, rejected.code, 0)
    if (!this.delays(header, body, target, rejected)) connection.respond(headOf(header), rejected)
    return true
  }

  /**
   * Returns whether a consumer sends a copy to its group's retry topic, and has retries left by the
   * rules of every client version. Other sends to the topics of groups need the general path.
   */
  #isPlainRetry({ topic, batch, version, reconsumeTimes, maxReconsumeTimes }: SendHeader): boolean {
    if (batch || !topic.startsWith(RETRY_PREFIX) || topicProblem(topic) !== null) return false
    const group = this.#broker.groups.find(topic.slice(RETRY_PREFIX.length))
    if (group === undefined || version < Version.V3_4_9) return false
    return !isOutOfRetries(reconsumeTimes + 1, maxReconsumeTimes ?? group.retryMaxTimes)
  }

  /** Returns true if a quota has rejected the send, and the response is sent after a delay. */
  delays(
    header: SendHeader,
    body: Buffer,
    { usage, connection }: SendTarget,
    rejected: RemotingCommand
  ): boolean {
    if (usage === null || rejected.code !== ResponseCode.FLOW_CONTROL) return false
    usage.backpressure.reject(connection, headOf(header), rejected, body.length)
    return true
  }

  /**
   * Stores a checked message. Returns null if it was accepted; the response is sent once it is
   * stored. Otherwise returns the response, or why nothing was done. `header` and `body` are copied
   * during the call.
   */
  put(header: SendHeader, body: Buffer, target: SendTarget): RemotingCommand | 'notLeader' | null {
    const { topic, bornHost } = target
    const { validator } = this
    const { propertiesSource: source, propertiesAt: at, propertiesBytes: bytes } = header
    const deletes = body.length === 0 && isCompacted(topic.attributes)
    if (!validator.scan(source, at, bytes, body.length, deletes)) return this.responses.illegal()
    if (!validator.translate(header)) return this.responses.illegal()
    if (header.predecessorDelta !== 0 && !this.ids.hasPredecessor(header))
      return this.responses.outOfSequence()
    const rules = target.atOnce ? AT_ONCE : SENT
    const rejection = validator.check(topic, target.queueId, rules, target.usage, target, header)
    if (rejection !== null) return this.responses.rejection(rejection, header.version)
    const message = validator.input(topic, header, bornHost, body)
    const waiter = new SendWaiter(this, target.connection, header, message, storedBytes(message))
    waiter.describe(validator.message, header.version)
    if (!this.arrived(waiter, target)) return this.responses.rejected('busy', header.version)
    const { append } = target
    let rejected =
      append === null ? this.#broker.term.submitOne(message, waiter) : append(message, waiter)
    // An orderly consumer sends its own dead letters, and blocks its queue until they are stored.
    if (
      rejected === 'diskFull' &&
      append === null &&
      isGroupTopic(topic.topicName) &&
      this.#broker.store.diskUsage.hasOnlyReserve
    )
      rejected = this.#broker.term.submitOne({ ...message, usesReserve: true }, waiter)
    if (rejected === null) {
      if (append === null) this.accepted(waiter)
      if (waiter.sendId !== null) this.ids.addAccepted(header)
      if (target.usage !== null)
        waiter.delayMs = target.usage.sent(topic.topicName, 1, waiter.bytes)
      return null
    }
    return rejected === 'notLeader' ? rejected : this.responses.rejected(rejected, header.version)
  }

  /**
   * Applies backpressure, and starts to measure the response time if metrics are on. Returns false
   * if the account has used up its share of the uncommitted sends.
   */
  arrived(send: SendWaiter, { usage, rewrite }: SendTarget): boolean {
    if (usage !== null && !this.congestion.admits(usage.name, send.bytes)) return false
    send.waits = this.validator.properties.waits
    send.rewrite = rewrite
    this.#largeSends.arrived(send.connection, send.bytes)
    const { stats, platform, store } = this.#broker
    if (store.throttle.isOn) this.throttle(send.connection, send.bytes)
    if (stats.latencies !== null) send.arrivedMs = platform.clock.monotonicMs()
    return true
  }

  /** Stops reading a connection for as long as retention needs to free these bytes. */
  throttle(connection: Pick<Connection, 'mute'>, bytes: number): void {
    const { throttle } = this.#broker.store
    const delayMs = throttle.isOn ? throttle.delayMs(bytes) : 0
    if (delayMs > 0) connection.mute(delayMs)
  }

  /**
   * Counts a large send as input until its append ends. Further ones then wait in their sockets,
   * instead of being rejected because a few have filled the log's share.
   */
  accepted(send: SendWaiter): void {
    if (send.bytes >= LARGE_BYTES_MIN) this.#retainInput(send)
  }

  #retainInput(send: SendWaiter): void {
    const appending = new Promise<void>(resolve => {
      send.releaseInput = resolve
    })
    this.#broker.server.retainInput(send.connection, send.bytes, appending)
  }

  #responded(send: SendWaiter, responseCode: number): void {
    const { stats, platform } = this.#broker
    if (stats.latencies === null || send.arrivedMs === 0) return
    const code =
      send.batchPhysicalOffsets === null
        ? RequestCode.SEND_MESSAGE_V2
        : RequestCode.SEND_BATCH_MESSAGE
    stats.latencies.add(code, responseCode, platform.clock.monotonicMs() - send.arrivedMs)
  }

  stored(send: SendWaiter): void {
    this.#broker.stats.put(send.topic, send.storedQueueId, send.messages, send.bytes)
    this.respond(send)
  }

  storedLate(send: SendWaiter): void {
    this.#broker.stats.put(send.topic, send.storedQueueId, send.messages, send.bytes)
  }

  /** Acknowledges a stored send. */
  respond(send: SendWaiter): void {
    if ((send.flag & CommandFlag.oneway) !== 0) return
    send.rewrite?.(send)
    if (this.#holder?.holdsResponse?.(send, this.#write) !== true) this.#write(send)
  }

  readonly #write = (send: SendWaiter): void => {
    if (send.connection.closed) return
    if (send.delayMs > 0) {
      this.#delay(send)
      return
    }
    const { connection } = send
    this.#responded(send, send.code)
    const writer = send.sendId === null ? this.responses.writer : this.responses.writerForIds
    const handleBytes = send.recallHandle === null ? 0 : send.recallHandle.length
    const reserved = connection.reserve(writer.bytesMax(send.messages) + handleBytes)
    connection.commit(writer.write(reserved.buffer, reserved.offset, send), send.opaque)
  }

  #delay(send: SendWaiter): void {
    this.#broker.platform.clock.after(send.delayMs, () => this.#write(send))
    send.delayMs = 0
  }

  failed(send: SendWaiter, reason: AppendFailure): void {
    const response = this.responses.failed(reason)
    this.#responded(send, response.code)
    send.connection.respond(send, response)
  }
}

function headOf({ opaque, commandFlag, serializeType }: SendHeader): RequestHead {
  return { opaque, flag: commandFlag, serializeType }
}
