import {
  CHANGE_KEY,
  ConsumeMessageDirectlyResult,
  ConsumeStats,
  GET_KEY_PROGRESS,
  GetConsumerStatusBody,
  KeyProgress,
  QueryConsumeTimeSpanBody,
  RequestCode,
  ResetOffsetBody
} from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { placeOf, queryOffset } from '../read/offsets.ts'
import type * as Answers from './adminAnswers.ts'

/** These requests ask all queues of a group, or a client. */
const SLOW_CALL_TIMEOUT_MS = 15_000

/** Reads and changes the progress of consumer groups. */
export class OffsetAdmin {
  readonly #instance: ClientInstance

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** GET_CONSUME_STATS (208) for one topic, or for all topics in which the group has offsets. */
  async consumeStats(
    broker: string,
    consumerGroup: string,
    topic: string | null = null
  ): Promise<Answers.ConsumeStats> {
    const answer = await this.#instance.caller.ask(
      broker,
      RequestCode.GET_CONSUME_STATS,
      { consumerGroup, topic: topic ?? '' },
      { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    )
    return readBody(ConsumeStats, answer.body, broker)
  }

  /**
   * Returns a group's lag and its open keys in a topic that is ordered by key. The list has only
   * `key` if given, else up to `limit` keys (0 to 1 000, default 100). Rejects with a ClientError
   * if the topic is not ordered by key.
   */
  async keyProgress(
    broker: string,
    { group, ...more }: { group: string; topic: string; key?: string; limit?: number }
  ): Promise<Answers.KeyProgress> {
    const fields = { consumerGroup: group, ...more }
    const options = { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    const answer = await this.#instance.caller.ask(broker, GET_KEY_PROGRESS, fields, options)
    return readBody(KeyProgress, answer.body, broker)
  }

  /**
   * Changes one key of a group. SKIP moves its first open message to the dead letters. RETRY
   * delivers that message now. REWIND delivers its messages from `timestamp` (ms since 1970) on
   * again. Resolves to false if there was nothing to do at this broker group.
   */
  async changeKey(
    broker: string,
    {
      group,
      ...more
    }: {
      group: string
      topic: string
      key: string
      action: 'SKIP' | 'RETRY' | 'REWIND'
      timestamp?: number
    }
  ): Promise<boolean> {
    const fields = { consumerGroup: group, ...more }
    const options = { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    const answer = await this.#instance.caller.ask(broker, CHANGE_KEY, fields, options)
    return answer.extFields?.['changed'] === 'true'
  }

  /** QUERY_CONSUME_TIME_SPAN (303). */
  async timeSpans(broker: string, topic: string, group: string): Promise<Answers.QueueTimeSpan[]> {
    const code = RequestCode.QUERY_CONSUME_TIME_SPAN
    const answer = await this.#instance.caller.ask(broker, code, { topic, group })
    return readBody(QueryConsumeTimeSpanBody, answer.body, broker).consumeTimeSpanSet
  }

  /**
   * INVOKE_BROKER_TO_RESET_OFFSET (222). Resolves to the group's new offsets. `timestamp` is ms
   * since 1970, or -1 for the end; `queueId` and `offset` reset a single queue. Response code 206
   * means that no member is connected: then `set` the offsets one by one.
   */
  async reset(
    broker: string,
    where: {
      topic: string
      group: string
      timestamp: number
      isForce: boolean
      queueId?: number
      offset?: number
    }
  ): Promise<Answers.QueueTable<number>> {
    const code = RequestCode.INVOKE_BROKER_TO_RESET_OFFSET
    const answer = await this.#instance.caller.ask(broker, code, {
      queueId: -1,
      offset: -1,
      ...where
    })
    return readBody(ResetOffsetBody, answer.body, broker).offsetTable
  }

  /** QUERY_CONSUMER_OFFSET (14). Resolves to null if the group has no offset for the queue. */
  get(consumerGroup: string, queue: MessageQueue): Promise<number | null> {
    return queryOffset(this.#instance, consumerGroup, queue)
  }

  /** UPDATE_CONSUMER_OFFSET (15). */
  async set(
    broker: string,
    consumerGroup: string,
    queue: MessageQueue,
    commitOffset: number
  ): Promise<void> {
    const code = RequestCode.UPDATE_CONSUMER_OFFSET
    const fields = { consumerGroup, ...placeOf(queue), commitOffset }
    await this.#instance.caller.ask(broker, code, fields)
  }

  /** CLONE_GROUP_OFFSET (314): copies one topic's offsets from one group to another. */
  async clone(broker: string, srcGroup: string, destGroup: string, topic: string): Promise<void> {
    const code = RequestCode.CLONE_GROUP_OFFSET
    await this.#instance.caller.ask(broker, code, { srcGroup, destGroup, topic, offline: false })
  }

  /** INVOKE_BROKER_TO_GET_CONSUMER_STATUS (223): offsets of the members, by client id. */
  async consumerStatus(
    broker: string,
    topic: string,
    group: string,
    clientAddr: string | null = null
  ): Promise<ReadonlyMap<string, Answers.QueueTable<number>>> {
    const answer = await this.#instance.caller.ask(
      broker,
      RequestCode.INVOKE_BROKER_TO_GET_CONSUMER_STATUS,
      { topic, group, clientAddr },
      { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    )
    return readBody(GetConsumerStatusBody, answer.body, broker).consumerTable
  }

  /**
   * GET_CONSUMER_RUNNING_INFO (307), as the member wrote it, because clients differ. `jstackEnable`
   * adds the stacks of its threads.
   */
  async runningInfoText(
    broker: string,
    consumerGroup: string,
    clientId: string,
    jstackEnable = false
  ): Promise<string> {
    const answer = await this.#instance.caller.ask(
      broker,
      RequestCode.GET_CONSUMER_RUNNING_INFO,
      { consumerGroup, clientId, jstackEnable },
      { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    )
    return answer.body?.toString('utf8') ?? ''
  }

  /**
   * CONSUME_MESSAGE_DIRECTLY (309): makes one member consume the message with this offset id now.
   */
  async consumeDirectly(
    broker: string,
    consumerGroup: string,
    clientId: string,
    msgId: string
  ): Promise<Answers.ConsumeMessageDirectlyResult> {
    const answer = await this.#instance.caller.ask(
      broker,
      RequestCode.CONSUME_MESSAGE_DIRECTLY,
      { consumerGroup, clientId, msgId },
      { timeoutMs: SLOW_CALL_TIMEOUT_MS }
    )
    return readBody(ConsumeMessageDirectlyResult, answer.body, broker)
  }
}
