import {
  isOrderedByKey,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import { orderFreeMs, type PopQueueRef, type TopicSettings } from '../../../store/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { PollRoom } from '../../core/waiting/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'
import { CHANGEOVER_LOOK_MS, type KeyedService, leftRetries, obstacleOf } from '../keyed/index.ts'
import { checkRead } from '../delivery/checks.ts'
import { PopHolds } from '../delivery/holds.ts'
import { PopRequest, pollMsOf } from '../delivery/popRequest.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'config' | 'store' | 'topics' | 'groups' | 'gate'>

/**
 * NOTIFICATION (200054): tells whether there is something to pop, with a long poll. Takes nothing.
 */
export class Notifications {
  readonly #broker: Needs
  readonly #keyed: KeyedService
  readonly holds: PopHolds

  constructor(broker: Needs, room: PollRoom, keyed: KeyedService) {
    this.#keyed = keyed
    keyed.freed = (topic, group) => {
      if (this.holds.size > 0) this.holds.wakeAll(topic, group)
    }
    this.#broker = broker
    this.holds = new PopHolds(broker, room, asked => {
      const answer = this.#answer(asked, true)
      if (answer !== null) asked.connection.respond(asked, answer)
    })
  }

  get handler(): Handler<ConsumeContext> {
    return {
      code: RequestCode.NOTIFICATION,
      needsLeader: true,
      repeatable: true,
      heldMs: pollMsOf,
      handle: (request, caller, { platform, store, lite }) => {
        if (request.extFields?.['isLiteConsumer'] === 'true') return lite.notify(request, caller)
        const nowMs = platform.clock.monotonicMs()
        const asked = new PopRequest(request, caller, nowMs, store.dates.wallMs())
        return this.#answer(asked, false)
      }
    }
  }

  /**
   * Returns null if the request is held. `woken`: it was held, and a message arrived or its time is
   * over.
   */
  #answer(asked: PopRequest, woken: boolean): RemotingCommand | null {
    const broker = this.#broker
    const topic = checkRead(asked, broker, asked.connection.remoteAddress)
    if ('code' in topic) return topic
    const found = this.#find(asked, topic)
    if (found.has || (woken && !broker.store.ready)) return notificationAnswer(found.has)
    const held = this.holds.hold(asked, found.freeMs)
    return held === 'held' ? null : notificationAnswer(false, held === 'full')
  }

  #find(asked: PopRequest, topic: TopicSettings): { has: boolean; freeMs: number } {
    if (asked.order && isOrderedByKey(topic.attributes)) {
      const freeMs = this.#keysFreeMs(asked)
      if (freeMs !== null) return { has: freeMs <= this.#broker.store.raft.timeMs(), freeMs }
    }
    const found = { has: false, freeMs: Number.POSITIVE_INFINITY }
    if (asked.queueId < 0) this.#inTopic(asked, topic, found)
    else this.#inQueue(asked, topic.topicName, asked.queueId, found)
    for (const name of retryTopicsOfPop(asked.topic, asked.group, this.#broker)) {
      const retry = this.#broker.topics.find(name)
      if (retry !== undefined) this.#inTopic(asked, retry, found)
    }
    return found
  }

  /** Returns the log time from which a pop by key may find something; null if the queues tell. */
  #keysFreeMs({ topic, group }: PopRequest): number | null {
    if (leftRetries(this.#broker, topic, group) !== undefined) return 0
    if (this.#keyed.serves(topic, group)) return this.#keyed.readyMs(topic, group)
    if (obstacleOf(this.#broker, topic, group) === null) return null
    return this.#broker.store.raft.timeMs() + CHANGEOVER_LOOK_MS
  }

  #inTopic(
    asked: PopRequest,
    { topicName, readQueueNums }: TopicSettings,
    found: { has: boolean; freeMs: number }
  ): void {
    for (let queueId = 0; queueId < readQueueNums && !found.has; queueId++)
      this.#inQueue(asked, topicName, queueId, found)
  }

  #inQueue(
    asked: PopRequest,
    topic: string,
    queueId: number,
    found: { has: boolean; freeMs: number }
  ): void {
    const { store } = this.#broker
    const queue: PopQueueRef = { group: asked.group, topic, queueId }
    const freeMs = asked.order ? this.#blockedUntil(asked, queue) : 0
    if (freeMs > 0) found.freeMs = Math.min(found.freeMs, freeMs)
    else {
      const offset = store.tables.consumerOffset(asked.group, topic, queueId)
      const next = Math.max(offset, store.queues.minOffset(topic, queueId))
      found.has ||= store.queues.maxOffset(topic, queueId) > next
    }
  }

  /** Returns the time of the log at which the queue becomes free; 0 if it is not blocked. */
  #blockedUntil({ attemptId }: PopRequest, queue: PopQueueRef): number {
    const { store } = this.#broker
    const order = store.tables.popOrder(queue)
    if (order === undefined || (order.attemptId !== null && order.attemptId === attemptId)) return 0
    const freeMs = orderFreeMs(order)
    return freeMs > store.raft.timeMs() ? freeMs : 0
  }
}

export function notificationAnswer(hasMsg: boolean, pollingFull = false): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, {
    hasMsg: String(hasMsg),
    pollingFull: String(pollingFull)
  })
}
