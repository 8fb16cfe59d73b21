import {
  getOrInsert,
  type Logger,
  type MemoryOwner,
  type MemoryReservation,
  type Platform,
  type Timer
} from '../platform/index.ts'
import { fieldText, isTemporary, type RemotingCommand, ResponseCode } from '../protocol/index.ts'
import { boundedLog } from './boundedLog.ts'
import { fieldBytes, tryReserveRelayed } from './relayMemory.ts'
import type { Connection } from './types.ts'

/** Pause after a failed attempt, ms. */
const RETRY_MS = 500
/** Cost of a kept request besides its fields, with its part of a closed connection, bytes. */
const OVERHEAD_BYTES = 2 * 1024

/** The place of a failed message in its queue. */
export interface FailedAt {
  readonly topic: string
  readonly queueId: number
  readonly queueOffset: number
}

/** Runs a send-back once. Never rejects; resolves to null if another server has taken it over. */
type Attempt = (request: RemotingCommand) => Promise<RemotingCommand | null>

interface SendBack {
  request: RemotingCommand
  connection: Connection
  readonly attempt: Attempt
  readonly failedAt: () => FailedAt | null
  readonly memory: MemoryReservation
}

/**
 * Repeats the send-backs of clients that forget them (`needsKeeping`) until they are stored or
 * rejected for good, even after the client has disconnected. Each consumer group repeats one at a
 * time, so an outage causes little work.
 */
export class KeptSendBacks {
  readonly #platform: Pick<Platform, 'clock' | 'memory'>
  readonly #log: Logger
  /** By consumer group, and by account and message. */
  readonly #groups = new Map<string, Map<string, SendBack>>()
  readonly #timers = new Map<string, Timer>()
  #isStopped: boolean = false

  constructor(platform: Pick<Platform, 'clock' | 'memory'>, logger: Logger) {
    this.#platform = platform
    this.#log = boundedLog(platform.clock, logger)
  }

  get isEmpty(): boolean {
    return this.#groups.size === 0
  }

  /** Returns whether a failed message of the consumer group awaits its retry here. */
  has(group: string): boolean {
    return this.#groups.has(group)
  }

  /**
   * Returns the highest offset to which a queue may move from `stored`, so that the log still owes
   * the kept messages. Infinity if it has none; one that was not found yet may be anywhere.
   */
  offsetMax(group: string, topic: string, queueId: number, stored: number): number {
    let max = Number.POSITIVE_INFINITY
    for (const { failedAt } of this.#groups.get(group)?.values() ?? []) {
      const at = failedAt()
      if (at === null) return stored
      if (at.topic === topic && at.queueId === queueId && at.queueOffset >= stored)
        max = Math.min(max, at.queueOffset)
    }
    return max
  }

  /** Resolves to the response, or to null if the request is kept and gets its response later. */
  async run(
    received: RemotingCommand,
    owner: MemoryOwner & { readonly connection: Connection },
    attempt: Attempt,
    failedAt: () => FailedAt | null = () => null
  ): Promise<RemotingCommand | null> {
    // A body would retain the buffer of its frame.
    const request = { ...received, body: null }
    const { connection, account } = owner
    const reply = await attempt(request)
    if (reply === null || !isTemporary(reply)) return this.#ended(request, reply)
    const group = fieldText(request, 'group') ?? ''
    const key = `${account} ${JSON.stringify(request.extFields)}`
    const known = this.#groups.get(group)?.get(key)
    if (known !== undefined) {
      Object.assign(known, { request, connection })
      return null
    }
    const bytes = OVERHEAD_BYTES + fieldBytes(request) + key.length
    const memory = this.#isStopped ? null : tryReserveRelayed(this.#platform.memory, owner, bytes)
    if (memory === null) return this.#ended(request, reply)
    if (!this.has(group)) this.#schedule(group)
    const kept = getOrInsert(this.#groups, group, () => new Map<string, SendBack>())
    kept.set(key, { request, connection, attempt, failedAt, memory })
    this.#log.warn(
      'LMQ7061: A send-back is kept until it can be stored',
      logFields(request, reply.remark)
    )
    return null
  }

  /** Ends the attempts, and reports the send-backs that are left. */
  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers.values()) timer.cancel()
    for (const kept of this.#groups.values())
      for (const { request, memory } of kept.values()) {
        memory.release()
        this.#reportLost(request, 'the server stops')
      }
  }

  #schedule(group: string): void {
    const timer = this.#platform.clock.after(RETRY_MS, () => void this.#repeat(group))
    this.#timers.set(group, timer)
  }

  async #repeat(group: string): Promise<void> {
    const kept = this.#groups.get(group)!
    for (const [key, sendBack] of kept) {
      const reply = await sendBack.attempt(sendBack.request)
      if (this.#isStopped) return
      kept.delete(key)
      if (reply !== null && isTemporary(reply)) {
        // It moves to the end, because the cause may concern only this message.
        kept.set(key, sendBack)
        this.#schedule(group)
        return
      }
      sendBack.memory.release()
      this.#ended(sendBack.request, reply)
      if (reply !== null) sendBack.connection.respond(sendBack.request, reply)
    }
    this.#groups.delete(group)
    this.#timers.delete(group)
  }

  #ended(request: RemotingCommand, reply: RemotingCommand | null): RemotingCommand | null {
    if (reply !== null && reply.code !== ResponseCode.SUCCESS)
      this.#reportLost(request, reply.remark)
    return reply
  }

  #reportLost(request: RemotingCommand, reason: string | null): void {
    this.#log.warn(
      'LMQ7062: A send-back has failed, and its client may not retry',
      logFields(request, reason)
    )
  }
}

function logFields(request: RemotingCommand, reason: string | null) {
  const [group = '', position = ''] = [fieldText(request, 'group'), fieldText(request, 'offset')]
  return { group, position, reason }
}
