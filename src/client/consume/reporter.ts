import { groupBy, settlesWithin, type Timer } from '../../platform/index.ts'
import {
  type CallReport,
  type Failure,
  PROGRESS_CHARACTERS_MAX,
  ResponseCode,
  WORKER_BATCH_MAX
} from '../../protocol/index.ts'
import { isFailoverError } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { asError, badArgument, isRejection } from '../errors.ts'
import { encodeJson } from '../message/json.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { putReports } from '../read/reports.ts'

/** Shortest time between two rounds of requests, ms. */
const MIN_INTERVAL_MS = 200
/** Interval at which running calls report again, as a heartbeat and to inform a new leader, ms. */
const REPEAT_MS = 5_000
/** Maximum number of unsent reports. Further ones are dropped. */
const UNSENT_MAX = 10_000
/**
 * How long reporting is suspended if a broker does not support it, ms. RocketMQ brokers would log
 * each report.
 */
const UNSUPPORTED_MS = 600_000
const CLOSE_WITHIN_MS = 1_000

/** A `ListenerCall` has this shape. */
interface Call {
  readonly messages: readonly ReceivedMessage[]
  readonly failure: Failure | null
  readonly hasEnded: boolean
  readonly isAborted: boolean
  readonly isConsumed: boolean
  progressText: string
}

interface Unsent {
  readonly topic: string
  readonly brokerName: string
  readonly report: CallReport
}

/** Reports the latest progress or failure of each listener call to a broker, in batches. */
export class Reporter {
  readonly #instance: ClientInstance
  readonly #group: string
  /** Calls that have reported progress and have not ended. */
  readonly #running = new Set<Call>()
  /** By topic and message id. */
  #unsent = new Map<string, Unsent>()
  #repeat: Timer | null = null
  /** Not null from the first unsent report to the end of its round. */
  #timer: Timer | null = null
  #round: Promise<void> = Promise.resolve()
  /** Monotonic time before which nothing is sent, ms. */
  #nextMs = 0
  #isUnsupported: boolean = false
  #isClosed: boolean = false

  constructor(instance: ClientInstance, group: string) {
    this.#instance = instance
    this.#group = group
  }

  /** Throws BAD_ARGUMENT if the value is not JSON or is too long. */
  progress(call: Call, value: unknown): void {
    const text = Number.isFinite(value) ? String(value) : encodeJson(value).toString()
    if (text.length > PROGRESS_CHARACTERS_MAX)
      throw badArgument(
        `the progress has ${text.length} characters as JSON, the maximum is ${PROGRESS_CHARACTERS_MAX}`
      )
    if (call.hasEnded || call.isAborted || this.#isClosed) return
    call.progressText = text
    this.#running.add(call)
    this.#repeat ??= this.#instance.platform.clock.every(REPEAT_MS, () => {
      for (const each of this.#running) if (!each.isAborted) this.#add(each, 'RUNNING', -1)
    })
    this.#add(call, 'RUNNING', -1)
  }

  /** Reports the result of a call if a report about its messages may exist. */
  ended(call: Call): void {
    if (call.progressText === '' && call.messages[0]!.reconsumeTimes === 0) return
    this.#running.delete(call)
    const state = call.failure === null && call.isConsumed ? 'DONE' : 'FAILED'
    if (!call.isAborted) this.#add(call, state, -1)
  }

  /**
   * Reports a failed call whose messages are retried in place, so that no retry copy records the
   * failure. If they block a pulled queue, the log does not record it either.
   */
  paused(call: Call, pauseMs: number, blocksQueue = false): void {
    this.#add(call, 'FAILED', Math.round(pauseMs), blocksQueue)
  }

  /** Flushes the remaining reports, waiting at most one second. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#repeat?.cancel()
    this.#timer?.cancel()
    if (this.#timer === null) return
    const sent = this.#round.then(() => this.#send())
    await settlesWithin(this.#instance.platform.clock, CLOSE_WITHIN_MS, sent)
  }

  #add(call: Call, state: CallReport['state'], pauseMs: number, blocksQueue = false): void {
    if (this.#isClosed || (this.#isUnsupported && this.#nowMs() < this.#nextMs)) return
    const { reason = '', stack = '' } = call.failure ?? {}
    const progress = call.progressText
    for (const { topic, queue, messageId, reconsumeTimes, commitLogOffset } of call.messages) {
      const attempt = reconsumeTimes + 1
      const position = blocksQueue ? commitLogOffset : -1
      const report = { messageId, state, attempt, progress, reason, stack, pauseMs, position }
      const name = `${topic} ${messageId}`
      if (this.#unsent.size < UNSENT_MAX || this.#unsent.has(name))
        this.#unsent.set(name, { topic, brokerName: queue.brokerName, report })
    }
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isClosed || this.#unsent.size === 0) return
    const delayMs = Math.max(0, this.#nextMs - this.#nowMs())
    this.#timer ??= this.#instance.platform.clock.after(delayMs, () => {
      this.#round = this.#send().then(() => {
        this.#timer = null
        this.#schedule()
      })
    })
  }

  /** Never rejects. */
  async #send(): Promise<void> {
    const batches = groupBy(this.#unsent, ([, { topic, brokerName }]) => `${topic} ${brokerName}`)
    this.#unsent = new Map()
    this.#isUnsupported = false
    for (const entries of batches.values()) {
      const { topic, brokerName } = entries[0]![1]
      try {
        while (entries.length > 0) {
          const reports = entries.slice(0, WORKER_BATCH_MAX).map(([, { report }]) => report)
          await putReports(this.#instance, this.#group, topic, reports, brokerName)
          entries.splice(0, WORKER_BATCH_MAX)
        }
      } catch (error) {
        this.#failed(topic, entries, error)
      }
    }
    if (this.#isUnsupported) this.#unsent.clear()
    this.#nextMs = this.#nowMs() + (this.#isUnsupported ? UNSUPPORTED_MS : MIN_INTERVAL_MS)
  }

  #failed(topic: string, entries: readonly [string, Unsent][], error: unknown): void {
    const { logger, routes } = this.#instance
    logger.debug('Progress could not be reported', { topic, error: asError(error).message })
    this.#isUnsupported ||= isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
    if (!isFailoverError(error)) return
    routes.refresh(topic).catch(() => {})
    for (const [name, unsent] of entries)
      if (this.#unsent.size < UNSENT_MAX && !this.#unsent.has(name)) this.#unsent.set(name, unsent)
  }

  #nowMs(): number {
    return this.#instance.platform.clock.monotonicMs()
  }
}
