/**
 * Readers that calculate with offsets, as the programs around RocketMQ's Java client do. The real
 * ones run in test/programs/interop/readers.
 */
import {
  decodeStoredMessages,
  HeartbeatData,
  LanguageCode,
  PullSysFlag,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  type StoredMessage
} from '../../src/protocol/index.ts'

/** A reader has seen something on which the real program fails. */
export class ReaderFailure extends Error {}

/** A pull within a planned batch has returned no message. */
export class NoMessageFailure extends ReaderFailure {}

export interface Pulled {
  readonly code: number
  readonly messages: StoredMessage[]
  readonly next: number
  readonly min: number
  readonly max: number
}

const PULLED: readonly number[] = [
  ResponseCode.SUCCESS,
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
  ResponseCode.PULL_OFFSET_MOVED
]

/** The requests of a Java client about one queue. They reject with an Error on a broker's error. */
export class JavaQueue {
  readonly #invoke: (command: RemotingCommand) => Promise<RemotingCommand>
  readonly #names: Record<string, string | number>

  constructor(
    invoke: (command: RemotingCommand) => Promise<RemotingCommand>,
    names: { consumerGroup: string; topic: string; queueId: number }
  ) {
    this.#invoke = invoke
    this.#names = names
  }

  async call(
    code: number,
    fields: object = {},
    body: Buffer | null = null
  ): Promise<RemotingCommand> {
    const texts = Object.entries({ ...this.#names, ...fields }).map(([key, is]) => [key, `${is}`])
    const command = request(code, Object.fromEntries(texts), body)
    command.language = LanguageCode.JAVA
    const response = await this.#invoke(command)
    if (!PULLED.includes(response.code)) throw new Error(`${response.code}: ${response.remark}`)
    return response
  }

  /** Registers as a pull consumer. */
  async heartbeat(
    clientID = 'java',
    messageModel: 'CLUSTERING' | 'BROADCASTING' = 'CLUSTERING'
  ): Promise<void> {
    const consumer = {
      groupName: String(this.#names['consumerGroup']),
      consumeType: 'CONSUME_ACTIVELY' as const,
      messageModel,
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' as const,
      unitMode: false,
      subscriptionDataSet: []
    }
    const data = HeartbeatData.of({ clientID, consumerDataSet: [consumer] })
    await this.call(RequestCode.HEART_BEAT, {}, HeartbeatData.encode(data))
  }

  min(): Promise<number> {
    return this.#offset(RequestCode.GET_MIN_OFFSET)
  }

  max(): Promise<number> {
    return this.#offset(RequestCode.GET_MAX_OFFSET)
  }

  search(timestamp: number): Promise<number> {
    return this.#offset(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, { timestamp })
  }

  async commit(commitOffset: number): Promise<void> {
    await this.call(RequestCode.UPDATE_CONSUMER_OFFSET, { commitOffset })
  }

  /** `flags` are added to that of a pull with its own subscription. */
  async pull(queueOffset: number, maxMsgNums = 32, flags = 0, waitMs = 0): Promise<Pulled> {
    const { code, body, extFields } = await this.call(RequestCode.PULL_MESSAGE, {
      queueOffset,
      maxMsgNums,
      sysFlag: PullSysFlag.subscription | flags,
      commitOffset: 0,
      suspendTimeoutMillis: waitMs,
      subscription: '*',
      subVersion: 0,
      expressionType: 'TAG'
    })
    const [next, min, max] = ['nextBeginOffset', 'minOffset', 'maxOffset'].map(name =>
      Number(extFields![name])
    ) as [number, number, number]
    return { code, messages: body === null ? [] : decodeStoredMessages(body), next, min, max }
  }

  async #offset(code: number, fields: object = {}): Promise<number> {
    return Number((await this.call(code, fields)).extFields!['offset'])
  }
}

/**
 * Reads the offsets from `offset` to before `until` as Spark does, and expects one after the other.
 * Without `isStrict` (`failOnDataLoss`), it continues at the lowest offset of a rejection.
 */
export async function readCounting(
  queue: JavaQueue,
  offset: number,
  until: number,
  isStrict = false
): Promise<string[]> {
  const bodies: string[] = []
  for (let at = offset; at < until; ) {
    const { code, messages, min, max } = await queue.pull(at)
    if (code === ResponseCode.PULL_OFFSET_MOVED) {
      if (isStrict) throw new ReaderFailure(`data loss at ${at}`)
      if (at >= max) break
      if (at >= min) throw new ReaderFailure(`${at} is rejected, but within ${min} to ${max}`)
      at = min
    } else if (code === ResponseCode.PULL_RETRY_IMMEDIATELY) throw new Error('the member lags')
    else if (messages.length === 0) throw new NoMessageFailure(`no message at ${at}`)
    for (const { queueOffset, body } of messages.slice(0, until - at)) {
      if (queueOffset !== at) throw new ReaderFailure(`${at} was due, and ${queueOffset} came`)
      bodies.push(String(body))
      at += 1
    }
  }
  return bodies
}

/** A streaming query of Spark's connector on one queue, with its checkpoint. */
export class SparkQuery {
  /** The end of the last finished batch; null before the first start. */
  position: number | null = null
  /** The end of the batch that is planned. It is repeated until it succeeds. */
  until: number | null = null
  readonly #id: string
  options: { readonly isStrict?: boolean; readonly limit?: number }

  /** `isStrict` is `failOnDataLoss`, and `limit` is `maxOffsetsPerTrigger`. */
  constructor(hexId: string, options: { isStrict?: boolean; limit?: number } = {}) {
    this.#id = hexId
    this.options = options
  }

  group(role: 'driver-0' | 'executor'): string {
    return `spark-rocketmq-source-2f1c7a9e-5b3d-4c8a-9e6f-0a1b2c3d4e5f-${this.#id}-${role}`
  }

  /** Runs one batch, and resolves to its bodies. */
  async trigger(driver: JavaQueue, executor: JavaQueue): Promise<string[]> {
    const { isStrict = false, limit = Infinity } = this.options
    this.position ??= await driver.min()
    this.until ??= Math.min(await driver.max(), this.position + limit)
    const { position, until } = this
    if (until < position && isStrict)
      throw new ReaderFailure(`offset was changed from ${position} to ${until}`)
    const bodies = await readCounting(executor, position, until, isStrict)
    this.position = until
    this.until = null
    return bodies
  }
}

/** Pulls as `DefaultLitePullConsumer` does. */
export function litePull(queue: JavaQueue, offset: number, waitMs = 0): Promise<Pulled> {
  const flags = PullSysFlag.litePull | (waitMs > 0 ? PullSysFlag.suspend : 0)
  return queue.pull(offset, 10, flags, waitMs)
}

/** Checks an offset as `DefaultLitePullConsumer.seek` does, while its first pull is on the way. */
export async function seek(
  queue: JavaQueue,
  offset: number,
  firstPull: number | null = 0
): Promise<void> {
  const [min] = await Promise.all([queue.min(), firstPull !== null && litePull(queue, firstPull)])
  const max = await queue.max()
  if (offset < min || offset > max)
    throw new ReaderFailure(`Seek offset illegal: ${offset} is not within ${min} to ${max}`)
}
