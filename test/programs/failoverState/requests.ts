/** The requests of a trial, as a Java client of 5.5 sends them. Each topic has one queue. */
import assert from 'node:assert/strict'
import {
  ClusterInfo,
  decodeStoredMessages,
  LanguageCode,
  LockBatchResponseBody,
  propertiesText,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  SubscriptionGroupWrapper,
  TopicConfigSerializeWrapper,
  Version
} from '../../../src/protocol/index.ts'
import { newClient } from '../differential/servers.ts'

/** The name that both launchers give their group. */
const BROKER_NAME = 'RaftNode00'
const TIMEOUT_MS = 20_000
const NO_MESSAGE: readonly number[] = [ResponseCode.POLLING_TIMEOUT, ResponseCode.PULL_NOT_FOUND]

type Fields = Readonly<Record<string, string | number | boolean>>

export class Requests {
  /** The broker that gets the requests. */
  address: string
  readonly #client = newClient()

  constructor(address: string) {
    this.address = address
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** Returns the master that a name server lists; undefined if it lists none. */
  async masterAt(nameServer: string): Promise<string | undefined> {
    const query = request(RequestCode.GET_BROKER_CLUSTER_INFO, {})
    const { body } = await this.#client.invoke(nameServer, query, TIMEOUT_MS)
    return ClusterInfo.decode(body).brokerAddrTable.get(BROKER_NAME)?.brokerAddrs.get(0)
  }

  /** Returns the number of brokers that RocketMQ's controller may elect. */
  async inSyncReplicas(): Promise<number> {
    const config = await this.#call(RequestCode.GET_BROKER_CONFIG)
    const controller = /^controllerAddr=(.+)/m.exec(String(config.body))![1]!
    const names = Buffer.from(JSON.stringify([BROKER_NAME]))
    const query = request(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, names)
    const { body } = await this.#client.invoke(controller, query, TIMEOUT_MS)
    return JSON.parse(String(body)).replicasInfoTable[BROKER_NAME].inSyncReplicas.length
  }

  async createTopic(topic: string): Promise<void> {
    await this.#call(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      ...{ topic, defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 1 },
      ...{ perm: 6, topicFilterType: 'SINGLE_TAG', topicSysFlag: 0, order: false }
    })
  }

  async createGroup(groupName: string): Promise<void> {
    const body = JSON.stringify({ groupName })
    await this.#call(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
  }

  /** Lists all topics and groups. A request for a single group would create it. */
  async names(): Promise<string[]> {
    const topics = await this.#call(RequestCode.GET_ALL_TOPIC_CONFIG)
    const groups = await this.#call(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG)
    return [
      ...TopicConfigSerializeWrapper.decode(topics.body).topicConfigTable.keys(),
      ...SubscriptionGroupWrapper.decode(groups.body).subscriptionGroupTable.keys()
    ]
  }

  /** Rejects unless the status is SEND_OK. `dueMs` is the time of a timer, since the epoch. */
  async send(topic: string, body: string, dueMs?: number): Promise<void> {
    const properties = new Map([
      ['UNIQ_KEY', `${topic}-${body}`],
      ['WAIT', 'true']
    ])
    if (dueMs !== undefined) properties.set('TIMER_DELIVER_MS', String(dueMs))
    const header = { a: 'Writers', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0 }
    const fields = { ...header, i: propertiesText(properties), j: 0 }
    await this.#call(RequestCode.SEND_MESSAGE_V2, fields, body)
  }

  /** Returns the bodies of all messages of a topic. */
  async read(consumerGroup: string, topic: string): Promise<string[]> {
    const bodies: string[] = []
    for (;;) {
      const response = await this.#invoke(RequestCode.PULL_MESSAGE, {
        ...{ consumerGroup, topic, queueId: 0, queueOffset: bodies.length, maxMsgNums: 32 },
        ...{ sysFlag: 4, commitOffset: 0, suspendTimeoutMillis: 0, subVersion: 0 },
        ...{ subscription: '*', expressionType: 'TAG' }
      })
      const found = bodiesOf(response)
      if (found.length === 0) return bodies
      bodies.push(...found)
    }
  }

  /** Returns the bodies of the popped messages. */
  async pop(consumerGroup: string, topic: string, invisibleTime: number): Promise<string[]> {
    const response = await this.#invoke(RequestCode.POP_MESSAGE, {
      ...{ consumerGroup, topic, queueId: -1, maxMsgNums: 32, invisibleTime, pollTime: 0 },
      ...{ bornTime: Date.now(), initMode: 0, expType: 'TAG', exp: '*', order: false }
    })
    return bodiesOf(response)
  }

  async commit(consumerGroup: string, topic: string, commitOffset: number): Promise<void> {
    const fields = { consumerGroup, topic, queueId: 0, commitOffset }
    await this.#call(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }

  async reset(group: string, topic: string, offset: number): Promise<void> {
    const fields = { group, topic, queueId: 0, offset, timestamp: 0, isForce: true }
    await this.#call(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, fields)
  }

  /** Returns a group's offset; NaN if it has none. */
  async offset(consumerGroup: string, topic: string): Promise<number> {
    const fields = { consumerGroup, topic, queueId: 0 }
    const { extFields } = await this.#invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return Number(extFields?.['offset'])
  }

  /** Resolves to whether the client got the queue's lock. */
  async lock(consumerGroup: string, topic: string, clientId: string): Promise<boolean> {
    const mqSet = [{ topic, brokerName: BROKER_NAME, queueId: 0 }]
    const wanted = JSON.stringify({ consumerGroup, clientId, mqSet })
    const { body } = await this.#call(RequestCode.LOCK_BATCH_MQ, {}, wanted)
    return LockBatchResponseBody.decode(body).lockOKMQSet.length > 0
  }

  async #call(code: number, fields: Fields = {}, body?: string): Promise<RemotingCommand> {
    const response = await this.#invoke(code, fields, body)
    if (response.code !== 0)
      throw new Error(`request ${code} failed: ${response.code} ${response.remark}`)
    return response
  }

  #invoke(code: number, fields: Fields, body?: string): Promise<RemotingCommand> {
    const texts = Object.entries(fields).map(([name, value]) => [name, String(value)])
    const bytes = body === undefined ? null : Buffer.from(body)
    const command = request(code, Object.fromEntries(texts), bytes)
    command.language = LanguageCode.JAVA
    command.version = Version.V5_5_0
    return this.#client.invoke(this.address, command, TIMEOUT_MS)
  }
}

function bodiesOf({ code, remark, body }: RemotingCommand): string[] {
  if (NO_MESSAGE.includes(code)) return []
  assert.equal(code, ResponseCode.SUCCESS, `a read failed: ${code} ${remark}`)
  return decodeStoredMessages(body!).map(message => String(message.body))
}
