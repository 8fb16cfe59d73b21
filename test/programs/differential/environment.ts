import { MASTER_NAME } from '../../../bench/peers/rocketmqMaster.ts'
import type { Both } from './comparison.ts'
import type { Fields, Session } from './session.ts'

export interface Topic {
  readonly name: string
  /** The next offset of each queue. */
  readonly ends: number[]
}

/** A message that both systems have stored. */
export interface Stored {
  readonly topic: string
  readonly uniqueKey: string
  readonly position: Both<number>
}

/** A step makes one or more requests. A scenario lists its steps with their weights. */
export type Steps<W> = readonly (readonly [
  weight: number,
  step: (environment: W) => Promise<unknown>
])[]

export function queueOf(topic: string, queueId: number): object {
  return { topic, brokerName: MASTER_NAME, queueId }
}

export function topicFields(topic: string, queues: number): Fields {
  return {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: queues,
    writeQueueNums: queues,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false
  }
}

/** What a scenario has created, as far as its steps need to know it for valid requests. */
export abstract class Environment {
  readonly session: Session
  readonly random: Session['random']
  readonly topics: Topic[] = []
  readonly groups: string[] = []
  readonly stored: Stored[] = []
  /** Names to delete at the end: RocketMQ rewrites all of its topics for each new one. */
  readonly created = { topics: new Set<string>(), groups: new Set<string>() }
  #lastWrite: [topic: string, queueId: number, end: number] | null = null

  constructor(session: Session) {
    this.session = session
    this.random = session.random
  }

  /** Creates the topics and groups that the steps rely on. */
  abstract open(): Promise<void>

  close(): void {}

  async newTopic(queues: number, more: Fields = {}): Promise<Topic> {
    const name = this.session.newName('T')
    this.created.topics.add(name)
    await this.session.call('UPDATE_AND_CREATE_TOPIC', { ...topicFields(name, queues), ...more })
    return { name, ends: new Array(queues).fill(0) }
  }

  async newGroup(config: object = {}): Promise<string> {
    const groupName = this.session.newName('G')
    this.created.groups.add(groupName)
    const body = { groupName, ...config }
    await this.session.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { body })
    return groupName
  }

  /** Picks a queue of a topic, by default of any of `topics`. */
  anyQueue(of = this.random.pick(this.topics)): { topic: string; queueId: number; end: number } {
    const queueId = this.random.int(0, of.ends.length - 1)
    return { topic: of.name, queueId, end: of.ends[queueId]! }
  }

  wrote(topic: Topic, queueId: number, count: number): void {
    topic.ends[queueId]! += count
    this.#lastWrite = [topic.name, queueId, topic.ends[queueId]!]
  }

  /** Waits until RocketMQ has added all sent messages to their queues, which it does in order. */
  async dispatched(): Promise<void> {
    if (this.#lastWrite !== null) await this.session.filled(...this.#lastWrite, ['theirs'])
    this.#lastWrite = null
  }

  /** Waits for messages that both brokers store on their own, such as delayed ones. */
  arrived(topic: Topic, queueId: number, count: number): Promise<void> {
    topic.ends[queueId]! += count
    return this.session.filled(topic.name, queueId, topic.ends[queueId]!)
  }

  /** Returns the header of a group's deletion; 5.0 renamed a field. */
  deletion(groupName: string, withOffsets: boolean): Fields {
    return { groupName, [this.session.is5 ? 'cleanOffset' : 'removeOffset']: withOffsets }
  }

  /** Waits first, because RocketMQ must not be writing to the topic's queues while it unmaps them. */
  async deleteTopic(topic: string): Promise<void> {
    await this.dispatched()
    await this.session.call('DELETE_TOPIC_IN_BROKER', { topic })
  }

  async deleteAll(): Promise<void> {
    for (const groupName of this.created.groups)
      await this.session.call('DELETE_SUBSCRIPTIONGROUP', this.deletion(groupName, true))
    for (const topic of this.created.topics) {
      await this.deleteTopic(topic)
      await this.session.call('DELETE_TOPIC_IN_NAMESRV', { topic }, { to: 'nameServer' })
    }
  }
}
