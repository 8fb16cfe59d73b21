import type { MessageQueue } from '../client/index.ts'
import {
  atMost,
  type ClientInstance,
  commitOffset,
  isCuredByLeader,
  type PopDelivery,
  PopLeases,
  type PoppedMessage,
  type PopTarget,
  patiently,
  pop,
  popNotification,
  queryOffset,
  tagSubscription,
  topicOrder
} from '../client/parts.ts'
import { type Clock, endOfTurn, reasonOf, type Timer } from '../platform/index.ts'
import {
  encodeGatewayStore,
  GATEWAY_STORE,
  GatewayHead,
  RequestCode,
  SystemTopic
} from '../protocol/index.ts'
import { beginOf } from './tail.ts'

/** Time after which a message without an answer or a renewal comes again, ms. */
export const INVISIBLE_MS = 60_000
/** Longest wait of a gateway that stops until the brokers know it, ms. */
const ANNOUNCE_WITHIN_MS = 2_000
export const MESSAGES_PER_POP = 32
/**
 * Time for which a broker holds a question for new messages, ms. It tells one gateway of a message,
 * which may just have lost its last client.
 */
const WAIT_MS = 2_000
/**
 * Time in which acknowledgements are gathered, ms. Each request is an entry of the log, which costs
 * the brokers as much as dozens of messages.
 */
const GATHER_MS = 10
/** Interval at which messages are renewed, ms. */
export const RENEW_MS = 20_000
const RETRY_WITHIN_MS = 10_000
/** Interval at which brokers learn that the gateway lives, while it has messages of theirs, ms. */
const REPORT_MS = 1_000
/** Topic of every broker group, for its leader: that of a message may have been deleted. */
const ROUTE_TOPIC = SystemTopic.SELF_TEST

/** A topic on one broker group, and whether it is read by key. */
export interface Target extends PopTarget {
  byKey?: boolean
}

/**
 * Pops messages for the clients of a gateway, and tells the brokers what became of them. A gateway
 * has one for all consumer groups: the last answers of a group are often under way when nobody
 * reads it any more, and the gateway's stop has to wait for them too.
 */
export class GatewayPops {
  readonly leases: PopLeases
  readonly #backend: ClientInstance
  /** Pops and dead letters without a response. */
  readonly #underWay = new Set<Promise<void>>()
  /** Attempts without an answer. The next leader answers them with the same messages. */
  readonly #attempts = new WeakMap<PopTarget, string>()
  /** Broker groups that were asked for messages. */
  readonly #asked = new Set<string>()
  /** Readers with unacknowledged messages. */
  readonly #holders = new Set<object>()
  #reporting: Timer | null = null
  #isStopping: boolean = false

  constructor(backend: ClientInstance) {
    this.#backend = backend
    this.leases = new PopLeases(backend, {
      checkMs: RENEW_MS,
      // Clients keep their messages during an outage of the brokers.
      renewsExpired: true,
      ackDelayMs: GATHER_MS,
      ackRetryMs: RETRY_WITHIN_MS,
      routeTopic: ROUTE_TOPIC,
      gateway: backend.clientId
    })
  }

  get clock(): Clock {
    return this.#backend.platform.clock
  }

  /**
   * Gives a new group its place in a queue (`beginOf`). A pop would begin at the start of
   * a young queue. Rejects with a ClientError if there is no leader for ten seconds.
   */
  place(group: string, queue: MessageQueue, sinceMs: number | null): Promise<void> {
    return patiently(this.#backend, queue.topic, RETRY_WITHIN_MS, async () => {
      if ((await queryOffset(this.#backend, group, queue, false)) !== null) return
      const offset = await beginOf(this.#backend, queue, sinceMs, 0)
      await commitOffset(this.#backend, group, queue, offset)
    })
  }

  /**
   * Resolves to messages that wait. They come again after `invisibleMs`, unless they are renewed or
   * their fate is told. Rejects with a ClientError; call it again with the same `target` object,
   * because the answer may have been lost.
   */
  pop(
    group: string,
    target: Target,
    maxMessages = MESSAGES_PER_POP,
    invisibleMs = INVISIBLE_MS
  ): Promise<readonly PoppedMessage[]> {
    const { clientId, platform } = this.#backend
    const attemptId = this.#attempts.get(target) ?? platform.random.bytes(12).toString('hex')
    this.#attempts.set(target, attemptId)
    this.#asked.add(target.brokerName)
    const popping = pop(this.#backend, optionsOf(group, target), target, {
      subscription: tagSubscription(target.topic, '*', 0),
      maxMessages: Math.min(maxMessages, MESSAGES_PER_POP),
      invisibleMs,
      // A pop that waited would take messages after the last client has left.
      waitMs: 0,
      attemptId,
      gateway: clientId
    }).then(popped => {
      this.#attempts.delete(target)
      return popped
    })
    // The reader may be closed before they are here, and then gives them back.
    this.#await(popping.catch(() => {}))
    popping.catch(() => this.#backend.routes.refresh(target.topic)).catch(() => {})
    return popping
  }

  /** Resolves to whether the topic orders by key. Rejects with a ClientError. */
  async ordersByKey(group: string, target: Target): Promise<boolean> {
    try {
      return (await topicOrder(this.#backend, group, target)) === 'KEY'
    } catch (error) {
      this.#backend.routes.refreshSoon(target.topic)
      throw error
    }
  }

  /** Resolves when a message can be popped, or after a while. Rejects with a ClientError. */
  notified(group: string, target: Target): Promise<boolean> {
    return popNotification(this.#backend, optionsOf(group, target), target, WAIT_MS)
  }

  /** Tells the brokers that the gateway lives, until the same `holder` has no messages any more. */
  holds(holder: object): void {
    this.#holders.add(holder)
    this.#reporting ??= this.clock.every(REPORT_MS, () => this.#report())
  }

  holdsNone(holder: object): void {
    this.#holders.delete(holder)
  }

  #report(): void {
    if (this.#holders.size === 0) {
      this.#endReports()
      return
    }
    void this.#send()
  }

  /** Makes other gateways wait for the messages that this one is about to give back. */
  async announceStop(): Promise<void> {
    this.#isStopping = true
    if (this.#holders.size > 0) await atMost(this.clock, ANNOUNCE_WITHIN_MS, this.#send())
  }

  #send(): Promise<unknown> {
    const { clientId: gateway, caller, routes } = this.#backend
    const body = encodeGatewayStore(GatewayHead.of({ gateway, isStopping: this.#isStopping }), [])
    return Promise.all(
      [...this.#asked].map(brokerName =>
        this.#backend
          .leader(ROUTE_TOPIC, brokerName)
          .then(address => caller.ask(address, GATEWAY_STORE, {}, { body }))
          // The next report may reach another leader. RocketMQ's own brokers do not know it.
          .catch((error: unknown) => (isCuredByLeader(error) ? routes.refresh(ROUTE_TOPIC) : null))
          .catch(() => {})
      )
    )
  }

  #endReports(): void {
    this.#reporting?.cancel()
    this.#reporting = null
  }

  /** Acknowledges the message, together with others. */
  acknowledge(group: string, message: PoppedMessage): void {
    this.leases.acknowledge(deliveryOf(group, message))
  }

  /**
   * Lets another consumer have the message after `delayMs`, with so many more failed deliveries.
   */
  giveBack(group: string, message: PoppedMessage, delayMs: number, failures: number): void {
    this.leases.release(deliveryOf(group, message), { delayMs, failures })
  }

  /** Makes the message a dead letter. */
  bury(group: string, message: PoppedMessage): void {
    const { topic, queue, commitLogOffset, messageId } = message
    const burying = patiently(this.#backend, ROUTE_TOPIC, RETRY_WITHIN_MS, async () => {
      const address = await this.#backend.leader(ROUTE_TOPIC, queue.brokerName)
      await this.#backend.caller.ask(address, RequestCode.CONSUMER_SEND_MSG_BACK, {
        offset: commitLogOffset,
        group,
        // The broker makes it a dead letter.
        delayLevel: -1,
        originMsgId: messageId,
        originTopic: topic,
        unitMode: false,
        maxReconsumeTimes: 0,
        extraInfo: message.handle
      })
      this.#backend.logger.warn('A message became a dead letter', { group, messageId })
      this.acknowledge(group, message)
    })
    this.#await(
      burying.catch((error: unknown) =>
        this.#backend.logger.info('Messages may come again', { group, reason: reasonOf(error) })
      )
    )
  }

  /** Resolves when the brokers know what became of the messages until now. */
  async told(): Promise<void> {
    await Promise.all([this.leases.flush(), ...this.#underWay])
  }

  /** Resolves when the brokers know what became of all messages. Close their readers before. */
  async settled(): Promise<void> {
    const { clock } = this.#backend.platform
    do {
      await this.told()
      // Readers give back what has just arrived.
      await endOfTurn(clock)
    } while (this.#underWay.size > 0 || !this.leases.isFlushed)
    this.leases.close()
    this.#endReports()
  }

  /** `request` must not reject. */
  #await(request: Promise<unknown>): void {
    const ended = request.then(() => void this.#underWay.delete(ended))
    this.#underWay.add(ended)
  }
}

export function deliveryOf(group: string, { topic, handle, queue }: PoppedMessage): PopDelivery {
  return { group, topic, handle, brokerName: queue.brokerName }
}

function optionsOf(group: string, { byKey = false }: Target): Parameters<typeof pop>[1] {
  return { group, popFrom: 'first', orderly: byKey }
}
