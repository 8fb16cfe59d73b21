/** Gives a RocketMQ broker the topics and groups that a group has now. */
import { Mutex } from '../../platform/index.ts'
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

/** Tracks the settings of a RocketMQ broker while they are changed. */
export class SettingsReturn {
  /** Names of the topics and groups that were created, changed or deleted. */
  readonly changed = { topics: new Set<string>(), groups: new Set<string>() }
  readonly #master: RemoteBroker
  readonly #original: SharedSettings
  readonly #topics: Map<string, TopicSettings>
  readonly #groups: Map<string, GroupSettings>
  #modes: SharedSettings['modes']
  /** The group's topics at the last `putTopics`. */
  #desired: SharedSettings['topics'] = new Map()
  /** Number of queues that `open` has opened, by topic. */
  readonly #opened = new Map<string, number>()
  readonly #opening = new Mutex()

  /** `original`: its settings before any change. */
  constructor(master: RemoteBroker, original: SharedSettings) {
    this.#master = master
    this.#original = original
    this.#topics = new Map(original.topics)
    this.#groups = new Map(original.groups.map(group => [group.groupName, group]))
    this.#modes = original.modes
  }

  /** Makes a queue accept sends until `close`. Resolves to whether its topic is ordered. */
  async open(topic: string, queueId: number): Promise<boolean> {
    const desired = this.#desired.get(topic)
    if (desired !== undefined && queueId >= (this.#opened.get(topic) ?? 0))
      await this.#opening.run(async () => {
        const count = Math.max(queueId + 1, this.#opened.get(topic) ?? 0)
        await this.#putTopic(opened(desired, count))
        this.#opened.set(topic, count)
      })
    return desired?.order === true
  }

  /** Gives the opened topics their own settings. */
  async close(): Promise<void> {
    this.#opened.clear()
    await this.putTopics({ topics: this.#desired })
  }

  /** Makes the next `putTopics` send a topic, which a command for the cluster may have deleted. */
  invalidate(topic: string): void {
    const known = this.#topics.get(topic)
    if (known !== undefined) this.#topics.set(topic, { ...known, perm: -1 })
  }

  async putTopics({ topics }: Pick<SharedSettings, 'topics'>): Promise<void> {
    this.#desired = topics
    for (const [name, topic] of topics) {
      const count = this.#opened.get(name)
      const isPut = await this.#putTopic(count === undefined ? topic : opened(topic, count))
      if (isPut && !isSameTopic(topic, this.#original.topics.get(name)))
        this.changed.topics.add(name)
    }
    for (const topic of this.#topics.keys()) {
      if (topics.has(topic) || isSystemTopic(topic)) continue
      const deletion = this.#master.request(RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
      if (await this.#changeTopic(deletion)) this.changed.topics.add(topic)
      this.#topics.delete(topic)
    }
  }

  async putGroups({ groups, modes }: SharedSettings): Promise<void> {
    const left = new Set(this.#groups.keys())
    for (const group of groups) {
      const known = this.#groups.get(group.groupName)
      left.delete(group.groupName)
      if (GROUP_FIELDS.every(key => known?.[key] === group[key])) continue
      // RocketMQ reads attributes as changes, and rejects those that are LedgerMQ's own.
      const body = Buffer.from(JSON.stringify({ ...group, attributes: undefined }))
      await this.#master.request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
      this.#groups.set(group.groupName, group)
      this.changed.groups.add(group.groupName)
    }
    for (const groupName of left) {
      const fields = { groupName, removeOffset: true, cleanOffset: true }
      await this.#master.request(RequestCode.DELETE_SUBSCRIPTIONGROUP, fields)
      this.#groups.delete(groupName)
      this.changed.groups.add(groupName)
    }
    for (const [key, mode] of modes) {
      if (JSON.stringify(mode) === JSON.stringify(this.#modes.get(key))) continue
      const at = key.lastIndexOf('@')
      const fields = { ...mode, topic: key.slice(0, at), consumerGroup: key.slice(at + 1) }
      const body = Buffer.from(JSON.stringify(fields))
      // RocketMQ 4 has no such request, and its consumers pull.
      await this.#master.call(RequestCode.SET_MESSAGE_REQUEST_MODE, {}, body)
    }
    this.#modes = modes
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

/** Returns the settings with which a topic's first `count` queues accept sends. */
function opened(topic: TopicSettings, count: number): TopicSettings {
  return {
    ...topic,
    writeQueueNums: Math.max(topic.writeQueueNums, count),
    perm: topic.perm | TopicPerm.write,
    // A broker without write permission rejects sends to such topics only.
    order: false
  }
}
