import {
  decodeStoredMessages,
  encodePopHandle,
  LiteSubscription,
  LiteSubscriptionCtlRequestBody,
  MessageProperty,
  type RemotingCommand,
  RequestCode,
  SubscriptionGroupConfig
} from '../../src/protocol/index.ts'
import { TestClient } from './helpers.ts'

/** A lite message that was popped. */
export interface LitePopped {
  readonly body: string
  readonly liteTopic: string
  readonly offset: number
  readonly handle: string
  /** Deliveries before this one. */
  readonly before: number
}

type Change = Partial<LiteSubscription>

/** Requests that RocketMQ's proxy of 5.5 sends for a client with lite topics of the parent `P`. */
export class LiteClient extends TestClient {
  group = 'G'

  async parent(attributes = ''): Promise<void> {
    await this.must(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic: 'P',
      defaultTopic: 'TBW102',
      readQueueNums: 2,
      writeQueueNums: 2,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      attributes: `+message.type=LITE${attributes}`
    })
  }

  async liteGroup(
    groupName: string,
    more: Record<string, string> = {},
    consumeEnable = true
  ): Promise<void> {
    const attributes = new Map([['+lite.bind.topic', 'P'], ...Object.entries(more)])
    const group = SubscriptionGroupConfig.of({ groupName, attributes, consumeEnable })
    await this.must(
      RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
      {},
      SubscriptionGroupConfig.encode(group)
    )
  }

  async must(
    code: number,
    fields: Record<string, string | number | boolean> = {},
    body: Buffer | null = null
  ): Promise<RemotingCommand> {
    const response = await this.invoke(code, fields, body)
    if (response.code !== 0) throw new Error(`${response.code} ${response.remark}`)
    return response
  }

  async sendLite(liteTopic: string, ...bodies: string[]): Promise<void> {
    for (const body of bodies) {
      const response = await this.send('P', body, { props: { __LITE_TOPIC: liteTopic } })
      if (response.code !== 0) throw new Error(`${response.code} ${response.remark}`)
    }
  }

  change(change: Change): Promise<RemotingCommand> {
    const whole = { clientId: this.id, group: this.group, topic: 'P', ...change }
    const subscriptionSet = [LiteSubscription.of(whole)]
    return this.invoke(
      RequestCode.LITE_SUBSCRIPTION_CTL,
      {},
      LiteSubscriptionCtlRequestBody.encode({ subscriptionSet })
    )
  }

  async subscribe(liteTopicSet: string[], more: Change = {}): Promise<void> {
    const response = await this.change({ action: 'PARTIAL_ADD', liteTopicSet, ...more })
    if (response.code !== 0) throw new Error(`${response.code} ${response.remark}`)
  }

  popLite(given: { max?: number; invisibleMs?: number; pollMs?: number; attemptId?: string } = {}) {
    return this.invoke(
      RequestCode.POP_LITE_MESSAGE,
      {
        clientId: this.id,
        consumerGroup: this.group,
        topic: 'P',
        maxMsgNum: given.max ?? 32,
        invisibleTime: given.invisibleMs ?? 60_000,
        pollTime: given.pollMs ?? 0,
        bornTime: 0,
        ...(given.attemptId === undefined ? {} : { attemptId: given.attemptId })
      },
      null,
      40_000
    )
  }

  /** Messages of a pop; none if it found nothing. */
  async receive(given: Parameters<LiteClient['popLite']>[0] = {}): Promise<LitePopped[]> {
    const response = await this.popLite(given)
    if (response.code === 210) return []
    if (response.code !== 0) throw new Error(`${response.code} ${response.remark}`)
    const { popTime, invisibleTime, reviveQid, orderCountInfo } = response.extFields!
    const counts = orderCountInfo!.split(';')
    return decodeStoredMessages(response.body!).map(({ body, properties, physicalOffset }, i) => {
      const offset = Number(properties.get(MessageProperty.INNER_MULTI_QUEUE_OFFSET))
      const handle = encodePopHandle({
        startOffset: offset,
        popTime: Number(popTime),
        invisibleMs: Number(invisibleTime),
        reviveQueueId: Number(reviveQid),
        mark: '0',
        brokerName: 'b',
        queueId: 0,
        offset
      })
      return {
        body: body.toString(),
        liteTopic: properties.get(MessageProperty.LITE_TOPIC)!,
        offset,
        handle: `${handle} ${physicalOffset}`,
        before: Number(counts[i])
      }
    })
  }

  ackLite({ liteTopic, offset, handle }: LitePopped, names = true): Promise<RemotingCommand> {
    return this.must(RequestCode.ACK_MESSAGE, {
      consumerGroup: this.group,
      topic: 'P',
      queueId: 0,
      offset,
      extraInfo: handle,
      ...(names ? { liteTopic } : {})
    })
  }

  hideLite(
    { liteTopic, offset, handle }: LitePopped,
    invisibleTime: number,
    more: Record<string, string> = { liteTopic }
  ): Promise<RemotingCommand> {
    return this.must(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, {
      consumerGroup: this.group,
      topic: 'P',
      queueId: 0,
      offset,
      extraInfo: handle,
      invisibleTime,
      ...more
    })
  }

  /** Receives and acknowledges until nothing arrives within `pollMs`. */
  async drain(pollMs = 0): Promise<string[]> {
    const bodies: string[] = []
    for (;;) {
      const batch = await this.receive({ pollMs })
      if (batch.length === 0) return bodies
      for (const popped of batch) {
        bodies.push(popped.body)
        await this.ackLite(popped)
      }
    }
  }
}
