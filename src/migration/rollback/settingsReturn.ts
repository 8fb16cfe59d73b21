/** Gives a RocketMQ broker the topics and groups that a group has now. */
import {
  GROUP_FIELDS,
  isSystemTopic,
  RequestCode,
  SystemTopic,
  TopicPerm
} from '../../protocol/index.ts'
import type { GroupSettings, TopicSettings } from '../../store/index.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import { BrokerRejection, type RemoteBroker } from '../live/remoteBroker.ts'

const TOPIC_KEYS = ['readQueueNums', 'writeQueueNums', 'perm', 'order'] as const
const READ_WRITE = TopicPerm.read | TopicPerm.write

/** Tracks the settings of a RocketMQ broker while they are changed. */
export class SettingsReturn {
  readonly #master: RemoteBroker
  readonly #original: SharedSettings
  readonly #topics: Map<string, TopicSettings>

  /** `original`: its settings before any change. */
  constructor(master: RemoteBroker, original: SharedSettings) {
    this.#master = master
    this.#original = original
    this.#topics = new Map(original.topics)
  }

  /** Whether a pull can read the queue. */
  isReadable(topic: string, queueId: number): boolean {
    const { perm = 0, readQueueNums = 0 } = this.#topics.get(topic) ?? {}
    return (perm & TopicPerm.read) !== 0 && queueId < readQueueNums
  }

  /** Makes a topic's first `count` queues accept sends and pulls, until `putTopics`. */
  async openTopic(topic: TopicSettings, count: number): Promise<void> {
    const known = this.#topics.get(topic.topicName) ?? topic
    await this.#putTopic({
      ...known,
      readQueueNums: Math.max(known.readQueueNums, count),
      writeQueueNums: Math.max(known.writeQueueNums, count),
      perm: known.perm | READ_WRITE,
      // A broker without write permission rejects sends to such topics only.
      order: false
    })
  }

  /** Resolves to the number of topics that differ from the original ones. */
  async putTopics({ topics }: SharedSettings): Promise<number> {
    let count = 0
    for (const [name, topic] of topics)
      if ((await this.#putTopic(topic)) && !isSameTopic(topic, this.#original.topics.get(name)))
        count += 1
    for (const topic of this.#original.topics.keys()) {
      if (topics.has(topic) || isSystemTopic(topic)) continue
      if (
        await this.#changeTopic(this.#master.request(RequestCode.DELETE_TOPIC_IN_BROKER, { topic }))
      )
        count += 1
    }
    return count
  }

  /** Resolves to the number of groups that were changed. */
  async putGroups({ groups, modes }: SharedSettings): Promise<number> {
    const left = new Map(this.#original.groups.map(group => [group.groupName, group]))
    let count = 0
    for (const group of groups) {
      const known: GroupSettings | undefined = left.get(group.groupName)
      left.delete(group.groupName)
      if (GROUP_FIELDS.every(key => known?.[key] === group[key])) continue
      const body = Buffer.from(JSON.stringify(group))
      await this.#master.request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
      count += 1
    }
    for (const groupName of left.keys()) {
      const fields = { groupName, removeOffset: true, cleanOffset: true }
      await this.#master.request(RequestCode.DELETE_SUBSCRIPTIONGROUP, fields)
    }
    for (const [key, mode] of modes) {
      if (JSON.stringify(mode) === JSON.stringify(this.#original.modes.get(key))) continue
      const at = key.lastIndexOf('@')
      const body = { ...mode, topic: key.slice(0, at), consumerGroup: key.slice(at + 1) }
      // RocketMQ 4 has no such request, and its consumers pull.
      await this.#master.call(
        RequestCode.SET_MESSAGE_REQUEST_MODE,
        {},
        Buffer.from(JSON.stringify(body))
      )
    }
    return count + left.size
  }

  /** Resolves to false if RocketMQ maintains the topic itself. */
  async #putTopic(topic: TopicSettings): Promise<boolean> {
    const { topicName, readQueueNums, writeQueueNums, perm, order } = topic
    const known = this.#topics.get(topicName)
    if (isSameTopic(topic, known)) return true
    if (isSystemTopic(topicName)) return false
    // Most attributes are LedgerMQ's own, or cannot be changed.
    const type = known === undefined ? topic.attributes?.['message.type'] : undefined
    const isChanged = await this.#changeTopic(
      this.#master.request(RequestCode.UPDATE_AND_CREATE_TOPIC, {
        topic: topicName,
        defaultTopic: SystemTopic.AUTO_CREATE,
        readQueueNums,
        writeQueueNums,
        perm,
        order,
        topicFilterType: topic.topicFilterType,
        topicSysFlag: topic.topicSysFlag,
        ...(type === undefined ? {} : { attributes: `+message.type=${type}` })
      })
    )
    if (isChanged) this.#topics.set(topicName, topic)
    return isChanged
  }

  /** Resolves to false for the system topics that are named after a broker or its cluster. */
  async #changeTopic(request: Promise<unknown>): Promise<boolean> {
    try {
      await request
      return true
    } catch (error) {
      if (error instanceof BrokerRejection && error.message.includes('system topic')) return false
      throw error
    }
  }
}

function isSameTopic(a: TopicSettings, b: TopicSettings | undefined): boolean {
  return TOPIC_KEYS.every(key => a[key] === b?.[key])
}
