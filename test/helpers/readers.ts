/** Clients that send single requests, for tests that must see a broker's exact responses. */

import { reachNameServer, withFailoverRetries } from '../../src/client/cluster/failoverRetries.ts'
import { ClientInstance, type ConsumerMembership } from '../../src/client/cluster/instance.ts'
import { compareQueues, type MessageQueue } from '../../src/client/cluster/queue.ts'
import { subscribeGroups, subscribeQueues } from '../../src/client/cluster/route.ts'
import { ClientError } from '../../src/client/errors.ts'
import { type Subscription, tagSubscription } from '../../src/client/message/subscription.ts'
import { type ClientOptions, resolveOptions } from '../../src/client/options.ts'
import { batchAckBody } from '../../src/client/read/acks.ts'
import { commitOffset, queryBoundaryOffset, queryOffset } from '../../src/client/read/offsets.ts'
import { changeInvisibleTime, type PoppedMessage, pop } from '../../src/client/read/pop.ts'
import { type PullResult, pull } from '../../src/client/read/pull.ts'
import { pause } from '../../src/platform/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'

export type { PoppedMessage }

export interface ReaderOptions extends ClientOptions {
  group: string
  /** How long calls are retried while there is no leader, ms. Default 10000. */
  retryWithinMs?: number
}

class Reader {
  protected readonly instance: ClientInstance
  protected readonly group: string
  readonly #retryWithinMs: number

  constructor(
    options: ReaderOptions,
    membership: Omit<ConsumerMembership, 'group' | 'messageModel'>
  ) {
    this.group = options.group
    this.#retryWithinMs = options.retryWithinMs ?? 10_000
    this.instance = new ClientInstance(resolveOptions(options), {
      producerGroups: [],
      consumer: { group: this.group, messageModel: 'CLUSTERING', ...membership }
    })
  }

  start(): Promise<void> {
    return reachNameServer(this.instance, this.#retryWithinMs)
  }

  close(): Promise<void> {
    return this.instance.close()
  }

  protected withRetries<T>(topic: string, run: () => Promise<T>): Promise<T> {
    return withFailoverRetries(this.instance, topic, this.#retryWithinMs, run)
  }

  protected everythingOf(topic: string): Subscription {
    return tagSubscription(topic, '*', Math.round(this.instance.platform.clock.wallMs()))
  }
}

/** Reads any queue at any offset, and the offsets of its group. */
export class QueueReader extends Reader {
  constructor(options: ReaderOptions) {
    const consumeFrom = 'CONSUME_FROM_LAST_OFFSET'
    super(options, { consumeType: 'CONSUME_ACTIVELY', consumeFrom, subscriptions: () => [] })
  }

  async queues(topic: string): Promise<readonly MessageQueue[]> {
    this.instance.routes.watch(topic)
    const route = await this.instance.routes.refresh(topic)
    if (route === null) throw new ClientError('NO_ROUTE', `no route exists for the topic ${topic}`)
    return [...subscribeQueues(route)].sort(compareQueues)
  }

  fetch(
    queue: MessageQueue,
    offset: number,
    { maxMessages = 32, waitMs = 0 } = {}
  ): Promise<PullResult> {
    const subscription = this.everythingOf(queue.topic)
    const request = {
      group: this.group,
      queue,
      offset,
      subscription,
      maxMessages,
      suspendMs: waitMs
    }
    return this.withRetries(queue.topic, () => pull(this.instance, request))
  }

  commitOffset(queue: MessageQueue, offset: number): Promise<void> {
    return this.withRetries(queue.topic, () =>
      commitOffset(this.instance, this.group, queue, offset)
    )
  }

  committed(queue: MessageQueue): Promise<number | null> {
    return this.withRetries(queue.topic, () => queryOffset(this.instance, this.group, queue))
  }

  minOffset(queue: MessageQueue): Promise<number> {
    return this.withRetries(queue.topic, () =>
      queryBoundaryOffset(this.instance, RequestCode.GET_MIN_OFFSET, queue)
    )
  }

  maxOffset(queue: MessageQueue): Promise<number> {
    return this.withRetries(queue.topic, () =>
      queryBoundaryOffset(this.instance, RequestCode.GET_MAX_OFFSET, queue)
    )
  }
}

export interface PopReaderOptions extends ReaderOptions {
  topic: string
  popFrom?: 'first' | 'last'
  orderly?: boolean
  /** Most messages of one pop. Default 16. */
  maxMessages?: number
}

/** Pops one topic at its first broker group. */
export class PopReader extends Reader {
  readonly #options: PopReaderOptions
  readonly #subscription: Subscription

  constructor(options: PopReaderOptions) {
    super(options, {
      consumeType: 'CONSUME_POP',
      consumeFrom:
        options.popFrom === 'last' ? 'CONSUME_FROM_LAST_OFFSET' : 'CONSUME_FROM_FIRST_OFFSET',
      subscriptions: () => [this.#subscription]
    })
    this.#options = options
    this.#subscription = this.everythingOf(options.topic)
    this.instance.routes.watch(options.topic)
  }

  override async start(): Promise<void> {
    await super.start()
    await this.instance.routes.refresh(this.#options.topic)
    await this.instance.registerAll()
  }

  /** Resolves to no messages after `waitMs`. */
  receive({ invisibleMs = 60_000, waitMs = 5_000 } = {}): Promise<PoppedMessage[]> {
    const { topic, group, popFrom = 'first', orderly = false, maxMessages = 16 } = this.#options
    const call = {
      subscription: this.#subscription,
      maxMessages,
      invisibleMs,
      waitMs,
      attemptId: ''
    }
    return this.withRetries(topic, async () => {
      const route = await this.instance.routes.get(topic)
      const [brokerName] = route === null ? [] : subscribeGroups(route)
      if (brokerName !== undefined)
        return pop(this.instance, { group, popFrom, orderly }, { topic, brokerName }, call)
      await pause(this.instance.platform.clock, Math.min(waitMs, 200))
      return []
    })
  }

  async ack(...messages: readonly PoppedMessage[]): Promise<void> {
    if (messages.length === 0) return
    const { topic } = this.#options
    const { brokerName } = messages[0]!.queue
    const handled = messages.map(({ handle }) => ({ topic, handle }))
    const body = batchAckBody(this.group, brokerName, handled)
    await this.withRetries(topic, async () => {
      const address = await this.instance.leader(topic, brokerName)
      await this.instance.caller.request(address, RequestCode.BATCH_ACK_MESSAGE, {}, { body })
    })
  }

  /** Resolves to the message with its new handle. */
  async changeInvisible(message: PoppedMessage, invisibleMs: number): Promise<PoppedMessage> {
    const { topic } = this.#options
    const handle = await this.withRetries(topic, () =>
      changeInvisibleTime(this.instance, this.group, { topic, handle: message.handle }, invisibleMs)
    )
    return { ...message, handle }
  }
}
