import {
  decodeStoredMessages,
  PullSysFlag,
  RequestCode,
  ResponseCode,
  request
} from '../../src/protocol/index.ts'
import type { RemotingClient } from '../../src/remoting/index.ts'
import { pause } from './rateLimitedSends.ts'

const GROUP = 'bench_consumer'
const SUSPEND_MS = 15_000
const CALL_TIMEOUT_MS = 30_000
const AGAIN_MS = 10
const ID_BYTES = 4

/** With a subscription to all; `suspendMs` > 0: waits so long for a message. */
function pullFields(
  topic: string,
  queueId: number,
  offset: number,
  suspendMs: number
): Record<string, string> {
  const wait = suspendMs > 0 ? PullSysFlag.suspend : 0
  return {
    consumerGroup: GROUP,
    topic,
    queueId: String(queueId),
    queueOffset: String(offset),
    maxMsgNums: '32',
    sysFlag: String(wait | PullSysFlag.subscription),
    commitOffset: '0',
    suspendTimeoutMillis: String(suspendMs),
    subscription: '*',
    subVersion: '0',
    expressionType: 'TAG'
  }
}

/** A body that begins with the message's number. */
export function numbered(id: number, sizeBytes: number): Buffer {
  const body = Buffer.alloc(Math.max(ID_BYTES, sizeBytes), 'x')
  body.writeUInt32BE(id)
  return body
}

/** Expected deliveries of one topic, each message once and at its time, and the actual ones. */
export class Deliveries {
  readonly topic: string
  /** By the message's number: ms since 1970. NaN: not sent. */
  readonly dueMs: Float64Array
  /** Time of the first delivery, or NaN if it was not delivered. */
  readonly arrivedMs: Float64Array
  /** Time at which the broker stored it in its queue. Any later time is the consumer's lag. */
  readonly storedMs: Float64Array
  /** Distinct messages delivered. */
  arrived = 0
  /** Redeliveries. */
  doubled = 0

  constructor(topic: string, count: number) {
    this.topic = topic
    this.dueMs = new Float64Array(count).fill(Number.NaN)
    this.arrivedMs = new Float64Array(count).fill(Number.NaN)
    this.storedMs = new Float64Array(count).fill(Number.NaN)
  }

  get missing(): number {
    return this.dueMs.length - this.arrived
  }

  take(id: number, storedMs: number, nowMs: number): void {
    if (!Number.isNaN(this.arrivedMs[id])) {
      this.doubled += 1
      return
    }
    this.arrivedMs[id] = nowMs
    this.storedMs[id] = storedMs
    this.arrived += 1
  }

  /**
   * Returns how late the messages were that were due in [fromMs, toMs), in ms and ascending. It
   * counts from their due time or `sinceMs`, whichever is later, until they were stored or arrived.
   */
  lateness(
    until: 'storedMs' | 'arrivedMs',
    fromMs = 0,
    toMs = Number.POSITIVE_INFINITY,
    sinceMs = 0
  ): Float64Array {
    const late = new Float64Array(this.dueMs.length)
    let count = 0
    for (const [id, dueMs] of this.dueMs.entries()) {
      const atMs = this[until][id]!
      if (Number.isNaN(atMs) || dueMs < fromMs || dueMs >= toMs) continue
      late[count] = atMs - Math.max(dueMs, sinceMs)
      count += 1
    }
    return late.subarray(0, count).sort()
  }
}

/**
 * A consumer with a pending pull on every queue. It resends them to the new leader when its broker
 * fails.
 */
export class Consumer {
  readonly #client: RemotingClient
  readonly #leaderAddress: () => Promise<string>
  #address: string
  #ended = false

  /** `leaderAddress`: asked after each call that failed. */
  constructor(client: RemotingClient, address: string, leaderAddress: () => Promise<string>) {
    this.#client = client
    this.#address = address
    this.#leaderAddress = leaderAddress
  }

  end(): void {
    this.#ended = true
  }

  /** Reads a queue from its beginning, until `end`. */
  async read(queueId: number, deliveries: Deliveries): Promise<void> {
    let offset = 0
    while (!this.#ended) {
      const fields = pullFields(deliveries.topic, queueId, offset, SUSPEND_MS)
      const command = request(RequestCode.PULL_MESSAGE, fields)
      const response = await this.#client
        .invoke(this.#address, command, CALL_TIMEOUT_MS)
        .catch(() => null)
      if (response?.code === ResponseCode.SUCCESS) {
        const nowMs = Date.now()
        for (const { body, storeTimestamp } of decodeStoredMessages(response.body!))
          deliveries.take(body.readUInt32BE(), storeTimestamp, nowMs)
        offset = Number(response.extFields?.['nextBeginOffset'])
      } else if (response?.code !== ResponseCode.PULL_NOT_FOUND) {
        await pause(AGAIN_MS)
        if (response === null)
          this.#address = await this.#leaderAddress().catch(() => this.#address)
      }
    }
  }
}

/** Reads a queue that nobody writes to from its beginning to its end. */
export async function readQueue(
  client: RemotingClient,
  address: string,
  topic: string,
  queueId: number,
  visit: (id: number, storeTimestamp: number) => void
): Promise<void> {
  let offset = 0
  for (;;) {
    const command = request(RequestCode.PULL_MESSAGE, pullFields(topic, queueId, offset, 0))
    const response = await client.invoke(address, command, CALL_TIMEOUT_MS)
    if (response.code === ResponseCode.PULL_NOT_FOUND) return
    if (response.code !== ResponseCode.SUCCESS)
      throw new Error(
        `pull of ${topic}/${queueId} at ${offset}: ${response.code} ${response.remark}`
      )
    for (const { body, storeTimestamp } of decodeStoredMessages(response.body!))
      visit(body.readUInt32BE(), storeTimestamp)
    offset = Number(response.extFields?.['nextBeginOffset'])
  }
}
