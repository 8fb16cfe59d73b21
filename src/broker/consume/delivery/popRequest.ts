import { crc32 } from 'node:zlib'
import {
  BULK_POP_MESSAGES_MAX,
  optionalInt,
  optionalLong,
  optionalText,
  type RemotingCommand,
  requiredInt,
  requiredLong,
  requiredText
} from '../../../protocol/index.ts'
import type { Connection, RequestHead } from '../../../remoting/index.ts'
import type { MessageFilter } from '../../../store/index.ts'
import type { Caller } from '../../core/handler.ts'
import { shortName } from '../../core/shortName.ts'
import type { FromMax } from './fromMax.ts'

/** One POP_MESSAGE or NOTIFICATION while it is handled or held, with the fields of its header. */
export class PopRequest implements RequestHead {
  readonly connection: Connection
  /** The account whose quotas apply; '' if there is none. */
  readonly account: string
  readonly code: number
  readonly opaque: number
  readonly flag: number
  readonly serializeType: number
  readonly group: string
  readonly topic: string
  /** Negative for all queues. */
  readonly queueId: number
  /** RocketMQ's field `maxMsgNums`, which has RocketMQ's limit. */
  readonly maxMsgNums: number
  /** Whether the client has `bulkMsgNums`, which replaces it. RocketMQ does not know this field. */
  readonly isBulk: boolean
  readonly maxMessages: number
  readonly invisibleMs: number
  /** Maximum long-polling time in ms; 0 or less if the request must not be held. */
  readonly pollMs: number
  /** The client's wall clock, ms. */
  readonly bornMs: number
  /** Makes a group without an offset begin at the end of the queue. */
  readonly fromMax: FromMax
  /**
   * With `fromMax`, starts after the last message of a queue. RocketMQ starts with that message.
   */
  readonly fromNext: boolean
  readonly subscription: string | null
  readonly expressionType: string | null
  readonly order: boolean
  /** The client's id for the attempt, which it reuses if the response was lost. */
  readonly attemptId: string | null
  readonly gateway: number | undefined
  /** Identifies the consumer, for sticky key assignment. RocketMQ does not know this field. */
  readonly worker: string | null
  /**
   * Maximum number of keys in the response, for order by key, or of lite topics. RocketMQ does not
   * know this field.
   */
  readonly maxKeys: number
  /**
   * Whether a light message queue redelivers messages one at a time: a batch has a single retry
   * count.
   */
  readonly retriesSeparately: boolean
  /** Whether redeliveries take precedence over all other messages. */
  readonly retriesFirst: boolean
  /** Whether the client also pulls %RETRY%group. A new leader has no heartbeat to show that. */
  readonly pullsRetries: boolean
  /** Monotonic, ms. */
  readonly arrivedMs: number
  /** The tags and filter to match, set by the last check. */
  tagHashes: ReadonlySet<number> | null = null
  filter: MessageFilter | null = null
  /** End of the hold, monotonic, ms. A client whose clock is ahead does not extend it. */
  readonly deadlineMs: number
  /** Set while it is held: the log time at which a blocked queue is unblocked. */
  unblockAtMs = Number.POSITIVE_INFINITY

  constructor(request: RemotingCommand, caller: Caller, nowMs: number, wallMs: number) {
    const fields = request.extFields
    this.connection = caller.connection
    this.account = caller.account
    this.code = request.code
    this.opaque = request.opaque
    this.flag = request.flag
    this.serializeType = request.serializeType
    this.group = requiredText(fields, 'consumerGroup')
    this.topic = requiredText(fields, 'topic')
    this.queueId = requiredInt(fields, 'queueId')
    this.maxMsgNums = optionalInt(fields, 'maxMsgNums') ?? 0
    const bulk = optionalInt(fields, 'bulkMsgNums')
    this.isBulk = bulk !== null
    this.maxMessages = bulk === null ? this.maxMsgNums : Math.min(bulk, BULK_POP_MESSAGES_MAX)
    this.invisibleMs = optionalLong(fields, 'invisibleTime') ?? 0
    this.pollMs = requiredLong(fields, 'pollTime')
    this.bornMs = (optionalLong(fields, 'bornTime') ?? 0) || wallMs
    const fromMax = (optionalInt(fields, 'initMode') ?? 0) !== 0
    this.fromMax = fromMax && (optionalText(fields, 'prefersFirst') === 'true' ? 'ifTrimmed' : true)
    this.fromNext = optionalText(fields, 'fromNext') === 'true'
    this.subscription = optionalText(fields, 'exp') || null
    this.expressionType = optionalText(fields, 'expType')
    this.order = optionalText(fields, 'order')?.toLowerCase() === 'true'
    // An ordered pop writes it to the log, once for each queue.
    const attemptId = optionalText(fields, 'attemptId')
    this.attemptId = attemptId === null ? null : shortName(attemptId)
    this.gateway = gatewayOf(fields)
    this.worker = optionalText(fields, 'clientId')
    this.maxKeys = Math.max(1, optionalInt(fields, 'maxKeys') ?? this.maxMessages)
    this.retriesSeparately = optionalText(fields, 'retriesAlone') === 'true'
    this.pullsRetries = optionalText(fields, 'pullsRetries') === 'true'
    this.retriesFirst = optionalText(fields, 'retriesFirst') === 'true'
    this.arrivedMs = nowMs
    const ageMs = Math.max(0, wallMs - this.bornMs)
    this.deadlineMs = nowMs + Math.min(this.pollMs - ageMs, POLL_MS_MAX)
  }

  /** The attempt id as stored in the log; undefined if there is none. */
  get attempt(): number | undefined {
    return this.attemptId === null || this.attemptId === '' ? undefined : crc32(this.attemptId)
  }

  /** Returns whether it must not be held (any longer); `nowMs` is monotonic. */
  isOver(nowMs: number): boolean {
    return this.deadlineMs - POLL_CHECK_MS <= nowMs
  }
}

/** Returns the gateway that a request names, as in `PopTake`; undefined if it names none. */
export function gatewayOf(fields: RemotingCommand['extFields']): number | undefined {
  const name = optionalText(fields, 'gateway')
  return name === null ? undefined : crc32(name)
}

/** Returns how long the leader may hold a forwarded poll, ms. */
export function pollMsOf(request: RemotingCommand): number {
  const pollMs = Number(request.extFields?.['pollTime'] ?? 0)
  return pollMs > 0 ? Math.min(pollMs, POLL_MS_MAX) : 0
}

/** Interval for checking poll deadlines, in ms. A long poll ends at most this much early. */
export const POLL_CHECK_MS = 50
/** Upper bound for the duration of any client's call, in ms. */
export const POLL_MS_MAX = 600_000

/** Throws ProtocolError if a POP_MESSAGE lacks a field that only it must have. */
export function requirePopFields(request: RemotingCommand): void {
  requiredInt(request.extFields, 'maxMsgNums')
  requiredLong(request.extFields, 'invisibleTime')
  requiredInt(request.extFields, 'initMode')
}
