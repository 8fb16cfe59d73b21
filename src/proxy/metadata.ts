import {
  type AnyBroker,
  type ClientInstance,
  LEADER_WITHIN_MS,
  patiently,
  Recent,
  readBody
} from '../client/parts.ts'
import {
  isCompacted,
  RequestCode,
  SubscriptionGroupConfig,
  SystemTopic,
  TOPIC_TYPES,
  TopicConfigAndQueueMapping,
  type TopicType,
  TYPE_ATTRIBUTE
} from '../protocol/index.ts'
import { CallRejection } from './status.ts'
import { Code } from './wire/index.ts'

/** How long broker responses are cached, ms. */
const LIFE_MS = 20_000

interface TopicKind {
  readonly type: TopicType
  readonly isCompacted: boolean
}

/** Settings of topics and groups, as brokers know them. */
export class Metadata {
  readonly #backend: ClientInstance
  readonly #brokers: AnyBroker
  readonly #topics: Recent<TopicKind>
  readonly #groups: Recent<SubscriptionGroupConfig>

  constructor(backend: ClientInstance, brokers: AnyBroker) {
    this.#backend = backend
    this.#brokers = brokers
    const { clock } = backend.platform
    this.#topics = new Recent(clock, LIFE_MS, topic =>
      patiently(backend, topic, LEADER_WITHIN_MS, () => this.#askTopic(topic))
    )
    this.#groups = new Recent(clock, LIFE_MS, group =>
      patiently(backend, SystemTopic.SELF_TEST, LEADER_WITHIN_MS, () => this.#askGroup(group))
    )
  }

  topic(topic: string): Promise<TopicKind> {
    return this.#topics.get(topic)
  }

  /**
   * Rejects with CONSUMER_GROUP_NOT_FOUND if the group does not exist and its first use does not
   * create it.
   */
  group(group: string): Promise<SubscriptionGroupConfig> {
    return this.#groups.get(group)
  }

  async #askTopic(topic: string): Promise<TopicKind> {
    const { routes, caller } = this.#backend
    const broker = (await routes.get(topic))?.brokers[0]
    if (broker === undefined)
      throw new CallRejection(Code.TOPIC_NOT_FOUND, `no name server knows the topic ${topic}`)
    const address = await this.#backend.replica(topic, broker.brokerName)
    const response = await caller.ask(address, RequestCode.GET_TOPIC_CONFIG, { topic })
    const { attributes } = readBody(TopicConfigAndQueueMapping, response.body, address)
    const type = attributes.get(TYPE_ATTRIBUTE) ?? 'NORMAL'
    return {
      type: TOPIC_TYPES.find(known => known === type) ?? 'UNSPECIFIED',
      isCompacted: isCompacted(Object.fromEntries(attributes))
    }
  }

  async #askGroup(group: string): Promise<SubscriptionGroupConfig> {
    const response = await this.#brokers.ask(RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { group })
    return readBody(SubscriptionGroupConfig, response.body, 'a broker')
  }
}
