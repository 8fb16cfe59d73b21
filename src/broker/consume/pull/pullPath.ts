import { type MemoryReservation, reasonOf } from '../../../platform/index.ts'
import {
  COPYING_GROUP,
  Codec,
  CommandFlag,
  DLQ_PREFIX,
  type Frame,
  GATEWAY_GROUP,
  hasZstd,
  lackedCodecs,
  loadZstd,
  MEMBER_LAGS,
  OWN_LANGUAGE,
  OWN_VERSION,
  PULL_RESPONSE_HEAD_BYTES_MAX,
  PullHeader,
  type PullResponse,
  PullResponseWriter,
  PullSysFlag,
  pullHeaderFromCommand,
  type RemotingCommand,
  ResponseCode,
  response,
  SignedValues,
  scanPullHeader,
  TOOLS_GROUP
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { type PullResult, PullStatus, REPAIR_TIMEOUT_MS } from '../../../store/index.ts'
import { unavailable } from '../../core/admission.ts'
import type { QueuePart, ReadQueue, SharedFilter } from '../../core/consumeHooks.ts'
import type { Handle, Handlers } from '../../core/handler.ts'
import { type AccountUsage, flowOf, quotaResponse } from '../../core/metering.ts'
import { hasForked, PullOffsets } from '../../metadata/offsets/index.ts'
import type { ConsumeContext } from '../context.ts'
import { PullChecks } from './checks.ts'
import { MemberLag } from './lag.ts'
import { Pull } from './pull.ts'
import { pullCode } from './pullCode.ts'
import { commitFromPull } from './pullCommit.ts'
import { reservationFor } from './pullMemory.ts'
import { QueriedSubscriptions } from './queriedSubscriptions.ts'
import { BACKLOG_BUDGET_MS, PullScheduler, TAIL_BUDGET_MS } from './scheduler.ts'
import { ServingHost } from './servingHost.ts'
import { SharedFilters } from './sharedFilters.ts'

type Needs = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'consumers'
  | 'topics'
  | 'groups'
  | 'forbidden'
  | 'offsets'
  | 'resets'
  | 'holds'
  | 'bodies'
  | 'consumeHooks'
  | 'stats'
  | 'gate'
  | 'admission'
  | 'limits'
  | 'quotas'
  | 'audit'
  | 'term'
  | 'storeHost'
>

/**
 * Buffered output of a connection above which no messages are read for it, in bytes. This is
 * backpressure for queued pulls, which do not know what was written before them.
 */
const UNREAD_BYTES_MAX = 8_388_608
/** A consumer with more unread messages in a queue reads a backlog. One pull returns as many. */
const TAIL_MESSAGES_MAX = 32
/** Time after which a pull without memory returns to its client, which times out at 10 s, ms. */
const MEMORY_WAIT_MS = 5_000

const beingReset = response(ResponseCode.SERVICE_NOT_AVAILABLE, 'the offset is being reset')
const tooManyHeld = response(
  ResponseCode.SYSTEM_BUSY,
  'too many pulls wait for messages: raise the memory, or else pullThreadPoolQueueCapacity'
)

/**
 * Handles PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361), from the frame to the bytes of the
 * response. Every member serves them, unless it lags.
 */
export class PullPath {
  readonly lag: MemberLag
  readonly servingHost: ServingHost
  readonly #broker: Needs
  readonly #queried: QueriedSubscriptions
  readonly #checks: PullChecks
  readonly #sharedFilters: SharedFilters
  readonly #offsets: PullOffsets
  readonly #tail: PullScheduler
  readonly #backlog: PullScheduler
  readonly #header = new PullHeader()
  readonly #signed = new SignedValues()
  readonly #writer = new PullResponseWriter({ version: OWN_VERSION, language: OWN_LANGUAGE })
  /** Reused for each response. */
  readonly #head: PullResponse = {
    opaque: 0,
    serializeType: 0,
    code: 0,
    remark: null,
    suggestWhichBrokerId: 0,
    nextBeginOffset: 0,
    minOffset: 0,
    maxOffset: 0,
    offsetDelta: null
  }

  constructor(broker: Needs) {
    this.#broker = broker
    this.lag = new MemberLag(broker)
    this.servingHost = new ServingHost(broker)
    this.#queried = new QueriedSubscriptions(broker.limits)
    this.#sharedFilters = new SharedFilters(broker)
    this.#checks = new PullChecks(broker, this.#queried)
    this.#offsets = new PullOffsets(broker)
    this.#tail = new PullScheduler(broker.platform.clock, TAIL_BUDGET_MS, this.#evaluate)
    this.#backlog = new PullScheduler(broker.platform.clock, BACKLOG_BUDGET_MS, this.#evaluate)
  }

  /**
   * Handles a frame on the fast path. Returns false, having done nothing, if the general path must
   * handle it.
   */
  readonly takeFrame = (frame: Frame, connection: Connection): boolean => {
    const header = this.#header
    if (!scanPullHeader(frame, header) || (header.commandFlag & CommandFlag.response) !== 0)
      return false
    const { consumeHooks, topics, config } = this.#broker
    if (header.brokerName !== config.settings.brokerName && header.brokerName !== '') return false
    // A stage needs the whole request.
    if (consumeHooks.stagesOf(topics.find(header.topic))?.pull !== undefined) return false
    const account = this.#broker.gate.isOn ? this.#payerOf(frame, header, connection) : ''
    if (account === null) return false
    connection.track(header, header.commandFlag, header.queueOffset)
    this.#submit(this.#newPull(header, connection, account), true)
    return true
  }

  /** Returns the account that the pull is charged to; null if the general path must decide. */
  #payerOf(
    frame: Frame,
    { code, topic, consumerGroup }: PullHeader,
    from: Connection
  ): string | null {
    const signed = this.#signed
    const { gate, quotas, admission } = this.#broker
    if (admission.state.rejectLocal !== null) return null
    const isAdmitted =
      signed.scan(frame) && gate.admits(signed, code, frame.body, from, topic, consumerGroup)
    return isAdmitted ? quotas.payerOf(signed, code, from) : null
  }

  /** Returns the general path, for stages and for headers that the scanner does not read. */
  handlers(): Handlers<ConsumeContext> {
    const { consumeHooks, topics } = this.#broker
    const read: ReadQueue = (header, { connection, account }, part) =>
      this.#submit(this.#newPull(header, connection, account, part), true)
    const pull: Handle<RemotingCommand> = (request, caller) => {
      const header = this.#header
      pullHeaderFromCommand(request, header)
      const stages = consumeHooks.stagesOf(topics.find(header.topic))
      if (stages?.pull !== undefined) return stages.pull(request, header, caller, read)
      read(header, caller, null)
      return null
    }
    return { PULL_MESSAGE: pull, LITE_PULL_MESSAGE: pull }
  }

  /** Re-evaluates a pull that was held. It always gets a response. */
  readonly rerun = (pull: Pull): void => {
    this.#backlog.yieldCpu()
    this.#tail.submit(pull, false)
  }

  /** Responds to all waiting pulls, and to later ones immediately. */
  end(): void {
    this.#tail.end()
    this.#backlog.end()
  }

  #submit(pull: Pull, first: boolean): void {
    pull.queueEnd = this.#broker.store.queues.maxOffset(pull.topic, pull.queueId)
    const scheduler = pull.queueEnd - pull.offset > TAIL_MESSAGES_MAX ? this.#backlog : this.#tail
    scheduler.submit(pull, first)
  }

  #newPull(
    header: PullHeader,
    connection: Connection,
    account: string,
    part: QueuePart | null = null
  ): Pull {
    const { platform, offsets } = this.#broker
    const pull = new Pull(header, connection, platform.clock.monotonicMs(), part, account)
    if (pull.isLite) offsets.seekers.pulled(connection, pull.group)
    return pull
  }

  /** Runs a pull's three steps. A step that ends it has responded, or will submit it again. */
  readonly #evaluate = (pull: Pull, first: boolean): void => {
    try {
      const { store, quotas } = this.#broker
      const isOrdinary = store.queues.isOrdinary(pull.offset)
      const spansGapsUntil = isOrdinary ? pull.offset : this.#offsets.toStore(pull)
      const usage = pull.account === '' ? null : quotas.of(pull.account)
      if (this.#admit(pull, first, usage) && this.#position(pull, first, usage, isOrdinary))
        this.#read(pull, first, usage, spansGapsUntil)
    } catch (error) {
      this.#failed(pull, error)
    }
    pull.memory?.release()
    pull.memory = null
  }

  /** Returns whether this member serves the pull, and its client may read the queue. */
  #admit(pull: Pull, first: boolean, usage: AccountUsage | null): boolean {
    const { quotas, admission } = this.#broker
    if (pull.part?.hasMoved() === true) {
      this.#redirect(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, 'QUEUE_MOVED', pull.offset)
      return false
    }
    // Before the checks, whose tables may be outdated, and the read, whose disk may hang.
    const mayWait = (pull.sysFlag & PullSysFlag.suspend) !== 0
    const { rejectLocal } = admission.current()
    const isBehind = rejectLocal !== null ? this.lag.lags : this.lag.isBehindLeader && first
    const isForLeader = isBehind || this.#broker.resets.awaitsLeader(pull)
    if (isForLeader && mayWait && !this.lag.hasReturned(pull)) {
      this.#redirect(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, MEMBER_LAGS, pull.offset)
      return false
    }
    if (rejectLocal !== null) {
      pull.connection.respond(pull, unavailable(rejectLocal))
      return false
    }
    const overQuota = usage === null ? null : quotas.claim(usage, 'groups', pull.group)
    const rejected = overQuota === null ? this.#checks.check(pull) : quotaResponse(overQuota)
    if (rejected !== null) {
      if (pull.lacksHeartbeat && this.#queried.query(pull, () => this.#submit(pull, first)))
        return false
      pull.connection.respond(pull, rejected)
      return false
    }
    return true
  }

  /**
   * Applies resets and forks to the pull's offset, and commits the offset that it contains. Returns
   * whether it may read there. `isOrdinary`: whether no fork has affected that offset.
   */
  #position(pull: Pull, first: boolean, usage: AccountUsage | null, isOrdinary: boolean): boolean {
    const reset = this.#broker.resets.check(pull)
    if (reset !== null) {
      if (reset === 'defer') pull.connection.respond(pull, beingReset)
      else this.#redirect(pull, ResponseCode.PULL_OFFSET_MOVED, 'OFFSET_RESET', reset)
      return false
    }
    // Offsets beyond the end are those of another queue. Committing them would skip the backlog.
    const mayCommit = !isOrdinary || Math.max(pull.offset, pull.commitOffset) <= pull.queueEnd
    if (first && mayCommit && !pull.wasSlowed && usage?.mayOverdraw('command', 0) !== false)
      commitFromPull(pull, this.#broker)
    if (first && pull.maySeek) this.#broker.offsets.pulled.begin(pull)
    const { broadcasts } = this.#broker.consumers
    if (first && broadcasts.groups.size > 0) broadcasts.record(pull)
    return isOrdinary || !this.#redirectAfterFork(pull)
  }

  /** Reads and responds, unless the client's unread output or its read rate defers that. */
  #read(pull: Pull, first: boolean, usage: AccountUsage | null, spansGapsUntil?: number): void {
    if (pull.connection.closed) return
    if (pull.connection.bufferedBytes > UNREAD_BYTES_MAX) {
      this.#redirectUnread(pull)
      return
    }
    if (usage !== null && !pull.wasSlowed && usage.readWaitMs(flowOf(pull)) > 0) {
      pull.wasSlowed = true
      usage.slowRead(flowOf(pull), rejection => {
        if (rejection === null) this.#submit(pull, first)
        else pull.connection.respond(pull, quotaResponse(rejection))
      })
      return
    }
    const memory = pull.memory ?? reservationFor(pull, this.#broker.platform.memory)
    pull.memory = null
    const hasFilter = pull.tagHashes !== null || pull.filter !== null
    const shared = hasFilter ? this.#sharedFilters.of(pull) : null
    const result = this.#broker.store.reader.pull({
      account: pull.account,
      group: pull.group,
      topic: pull.topic,
      queueId: pull.queueId,
      offset: pull.offset,
      maxMessages: pull.maxMessages,
      isBulk: pull.group === GATEWAY_GROUP,
      spansGapsUntil,
      isPeek:
        pull.group === TOOLS_GROUP || pull.group === COPYING_GROUP
          ? (pull.sysFlag & PullSysFlag.skipCancelled) === 0
          : (pull.sysFlag & PullSysFlag.includeResolved) !== 0 && pull.topic.startsWith(DLQ_PREFIX),
      tagHashes: (shared ?? pull).tagHashes,
      filter: (shared ?? pull).filter,
      repairTimeoutMs: REPAIR_TIMEOUT_MS,
      holdsChunks: true,
      memory
    })
    if (!(result instanceof Promise)) {
      this.#onRead(pull, shared ? this.#stopped(pull, result, shared) : result, memory, first)
      return
    }
    result.then(
      read => {
        // Other pulls of the connection have been served during the read.
        if (memory.grantedBytes === 0 && pull.connection.bufferedBytes > UNREAD_BYTES_MAX) {
          this.#redirectUnread(pull)
          this.#broker.store.reader.release(read.chunks)
        } else this.#onRead(pull, shared ? this.#stopped(pull, read, shared) : read, memory, first)
      },
      (error: unknown) => {
        memory.release()
        this.#failed(pull, error)
      }
    )
  }

  /** Returns a result that ends before the first message for another member, if there is one. */
  #stopped(pull: Pull, result: PullResult, shared: SharedFilter): PullResult {
    const nextBeginOffset = shared.stopOf(result)
    if (nextBeginOffset === null) return result
    // Clients repeat a pull without a match immediately, and wait at what they take for the end.
    pull.isStopped = result.messageCount === 0 && nextBeginOffset === pull.offset
    const status = pull.isStopped ? PullStatus.OFFSET_OVERFLOW_ONE : result.status
    return { ...result, nextBeginOffset, status }
  }

  #onRead(pull: Pull, result: PullResult, memory: MemoryReservation, first: boolean): void {
    const lacked = pull.isOwn ? 0 : lackedCodecs(result.chunks, pull.abilities.codecs)
    if (result.status === PullStatus.NO_MEMORY) void this.#awaitMemory(pull, memory, first)
    else if (lacked !== 0) this.#convert(pull, result, memory, lacked, first)
    else {
      pull.connection.releaseWhenWritten(memory)
      this.#finish(pull, result, first)
    }
  }

  /** Responds with decompressed bodies, or reads again as many messages as it can convert. */
  #convert(
    pull: Pull,
    read: PullResult,
    memory: MemoryReservation,
    lacked: number,
    first: boolean
  ) {
    const { bodies, store } = this.#broker
    const canConvert = (lacked & Codec.zstd) === 0 || hasZstd()
    const messages = canConvert ? bodies.forPull(read.chunks, pull, memory) : []
    const body = messages.length === read.messageCount ? Buffer.concat(messages) : null
    store.reader.release(read.chunks)
    if (body !== null) {
      pull.connection.releaseWhenWritten(memory)
      this.#finish(pull, { ...read, chunks: [body], bytes: body.length }, first)
    } else if (canConvert && messages.length === 0) void this.#awaitMemory(pull, memory, first)
    else {
      memory.release()
      // Only a read can tell the next offset: a light queue's messages carry those of another one.
      if (canConvert) pull.maxMessages = messages.length
      pull.wasSlowed = true
      void (canConvert ? Promise.resolve() : loadZstd()).then(() => this.#submit(pull, first))
    }
  }

  async #awaitMemory(pull: Pull, memory: MemoryReservation, first: boolean): Promise<void> {
    const { clock } = this.#broker.platform
    if (await memory.wait({ clock, ms: MEMORY_WAIT_MS })) {
      pull.wasSlowed = true
      pull.memory = memory
      this.#submit(pull, first)
    } else
      this.#redirect(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, PullStatus.NO_MEMORY, pull.offset)
  }

  /** Responds without messages, because the client has not read enough of earlier responses. */
  #redirectUnread(pull: Pull): void {
    this.#redirect(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, 'ANSWERS_NOT_READ', pull.offset)
  }

  /** Returns true if a fork keeps the pull from reading now. */
  #redirectAfterFork(pull: Pull): boolean {
    const redirect = this.#offsets.redirect(pull)
    if (redirect === null) return false
    const [code, remark, offset, minOffset] = redirect
    this.#redirect(pull, code, remark, offset, minOffset)
    return true
  }

  /** Responds without messages: the client continues at `offset`. */
  #redirect(pull: Pull, code: number, remark: string, offset: number, minOffset?: number): void {
    if (pull.connection.closed || (pull.flag & CommandFlag.oneway) !== 0) return
    const { store } = this.#broker
    const head = this.#head
    head.opaque = pull.opaque
    head.serializeType = pull.serializeType
    head.code = code
    head.remark = remark
    head.suggestWhichBrokerId = remark === MEMBER_LAGS ? this.lag.suggest(pull) : 0
    head.nextBeginOffset = offset
    head.minOffset = minOffset ?? store.queues.minOffset(pull.topic, pull.queueId)
    head.maxOffset = store.queues.maxOffset(pull.topic, pull.queueId)
    this.#write(pull, null)
  }

  #write(pull: Pull, result: PullResult | null): void {
    const { connection, part } = pull
    this.#head.offsetDelta = null
    if (part !== null) Object.assign(this.#head, part.clientPositions(this.#head, pull.offset))
    const { stats, platform, store } = this.#broker
    let translated = hasForked(store) ? this.#offsets.toClient(pull, this.#head, result) : null
    // Our client finds brokers by their name, and compares offset ids.
    if (result !== null && result.bytes > 0 && !pull.isOwn)
      translated = this.servingHost.rewrite(translated ? [translated] : result.chunks) ?? translated
    if (stats.latencies !== null) {
      const tookMs = platform.clock.monotonicMs() - pull.arrivedMs
      stats.latencies.add(pull.code, this.#head.code, tookMs, pull.deadlineMs > 0)
    }
    const bodyBytes = translated?.length ?? result?.bytes ?? 0
    const reserved = connection.reserve(PULL_RESPONSE_HEAD_BYTES_MAX)
    const bytes = this.#writer.write(reserved.buffer, reserved.offset, this.#head, bodyBytes)
    connection.commit(bytes, pull.opaque)
    if (result === null || bodyBytes === 0) return
    if (translated === null) connection.writeChunks(result.chunks, platform.blocks)
    else {
      connection.writeChunks([translated])
      store.reader.release(result.chunks)
    }
  }

  #failed(pull: Pull, error: unknown): void {
    const reason = reasonOf(error)
    this.#broker.logger.warn('LMQ3048: Pull failed', {
      topic: pull.topic,
      queueId: pull.queueId,
      offset: pull.offset,
      reason
    })
    // A lite pull must be deferred to keep its seek. Other clients get RocketMQ's code.
    const code = pull.isLite ? ResponseCode.SERVICE_NOT_AVAILABLE : ResponseCode.SYSTEM_ERROR
    pull.connection.respond(pull, response(code, `store getMessage failed, try again: ${reason}`))
  }

  #finish(pull: Pull, result: PullResult, first: boolean): void {
    pull.wasSlowed = false
    if (pull.connection.closed) return
    const found = pullCode(result.status, pull.offset)
    const isOutside =
      result.status === PullStatus.OFFSET_TOO_SMALL || pull.offset > result.maxOffset
    const code = isOutside ? this.#offsets.correct(pull, result, found) : found
    if (code === null) {
      this.#evaluate(pull, first)
      return
    }
    const behind = code === ResponseCode.PULL_OFFSET_MOVED && this.#isBehind(pull, result.status)
    const isAtEnd = code === ResponseCode.PULL_NOT_FOUND || behind
    const mayHold = !this.lag.lags || this.lag.hasReturned(pull)
    if (first && isAtEnd && mayHold && (pull.sysFlag & PullSysFlag.suspend) !== 0) {
      const outcome = this.#broker.holds.hold(pull)
      if (outcome === 'held') return
      if (outcome === 'full') {
        // Clients retry an empty pull immediately, and a deferred one after a pause.
        pull.connection.respond(pull, tooManyHeld)
        return
      }
    }
    this.#fillHead(pull, result, code, behind)
    if (this.lag.isBehindLeader || (this.lag.lags && isAtEnd)) {
      this.#head.remark = MEMBER_LAGS
      this.#head.suggestWhichBrokerId = this.lag.suggest(pull)
    }
    if ((pull.flag & CommandFlag.oneway) !== 0) return
    if (pull.maySeek && !isOutside) this.#broker.offsets.pulled.extend(pull, result.nextBeginOffset)
    this.#write(pull, result)
    if (result.bytes === 0) return
    if (pull.account !== '') this.#broker.quotas.of(pull.account)?.read(flowOf(pull), result.bytes)
    this.#broker.stats.recordGet(pull.group, pull.topic, pull.queueId, {
      messages: result.messageCount,
      bytes: result.bytes,
      tookMs: this.#broker.platform.clock.monotonicMs() - pull.arrivedMs,
      lastStoreMs: result.lastStoreTimestamp,
      nextOffset: result.nextBeginOffset
    })
  }

  #fillHead(pull: Pull, result: PullResult, code: number, behind: boolean): void {
    const { values, settings } = this.#broker.config
    const head = this.#head
    head.opaque = pull.opaque
    head.serializeType = pull.serializeType
    head.code = code
    head.remark = result.status
    head.nextBeginOffset = result.nextBeginOffset
    head.minOffset = result.minOffset
    head.maxOffset = result.maxOffset
    head.suggestWhichBrokerId = 0
    const group = pull.settings
    if (values.slaveReadEnable && group !== null && !this.#needsLeaderVisit(pull))
      head.suggestWhichBrokerId =
        result.behindBytes > settings.hotDataBytes
          ? group.whichBrokerWhenConsumeSlowly
          : group.brokerId || (this.#broker.consumeHooks.brokerIdFor?.(pull) ?? 0)
    if (!behind) return
    head.code = ResponseCode.PULL_RETRY_IMMEDIATELY
    head.nextBeginOffset = pull.offset
    head.suggestWhichBrokerId = group?.brokerId ?? 0
  }

  /** The leader keeps a broadcasting consumer's messages from the last pull that it has seen. */
  #needsLeaderVisit(pull: Pull): boolean {
    const { consumers, term } = this.#broker
    const { broadcasts } = consumers
    return broadcasts.groups.size > 0 && !term.isActive && broadcasts.takeLeaderVisit(pull)
  }

  /**
   * Returns whether this follower lags, and so must not reset the client's offset: it does not have
   * the end of the queue yet. Only the leader can move a reader after a fork (R-F3).
   */
  #isBehind({ topic, queueId, offset }: Pull, status: PullStatus): boolean {
    return (
      status !== PullStatus.OFFSET_TOO_SMALL &&
      !this.#broker.term.isActive &&
      (!this.#broker.config.values.offsetCheckInSlave ||
        this.#broker.store.queues.restartOffset(topic, queueId, offset) !== null)
    )
  }
}
