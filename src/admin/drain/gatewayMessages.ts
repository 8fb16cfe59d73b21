/** The step that waits for the gateways' subscribers, whose positions are no consumer offsets. */
import type { MessageQueue } from '../../client/index.ts'
import {
  beginsWithWildcard,
  GroupValues,
  LevelTree,
  mqttTopicOf,
  offsetByTime,
  pullAs,
  queryBoundaryOffset,
  queryOffset,
  readCompressed,
  rocketTopicOf,
  tagSubscription
} from '../../client/parts.ts'
import { getOrInsert } from '../../platform/index.ts'
import {
  GATEWAY_GROUP,
  GatewayTopic,
  JMS_DURABLE_SPACE,
  type PendingItem,
  parseGatewayValue,
  pendingUntilMs,
  progressOf,
  RECEIVED_SPACE,
  RequestCode,
  SESSIONS_SPACE,
  type StoredJmsSubscription,
  type StoredMqttSession,
  SUBSCRIPTION_SLACK_MS,
  TopicPerm
} from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { callLeader } from '../cluster/leaders.ts'
import { configsOf } from '../topics/staticTopicCommands.ts'
import { leadingSegments } from '../topics/staticTopics.ts'
import { findHome, type Heartbeat, heartbeatsAt } from './gatewayState.ts'
import type { ToolStep } from './pending.ts'

const MESSAGES_PER_PULL = 1_024
const REMEDY =
  "connect it, or end its session with a clean start or the gateways' sessionExpiryMaxSeconds"

/** The offsets of a queue that the draining group stores, and the sessions that need them. */
interface Range {
  readonly queue: MessageQueue
  /** The queue's name in sessions. */
  readonly key: string
  readonly start: number
  readonly end: number
  /** For each filter, the client that is furthest behind. */
  readonly readers: Map<string, { readonly offset: number; readonly clientId: string }>
  /** Offsets by wall-clock time. */
  readonly offsets: Map<number, Promise<number>>
}

interface Missed {
  count: number
  /** One of the clients. */
  clientId: string
}

/** The results of a run's searches by range, so that a long wait does not repeat them. */
const searches = new WeakMap<CommandContext, Map<string, { query: string; pending: Missed }>>()

export const gatewayMessages: ToolStep = {
  stage: 'draining',
  async pending(context, brokerName) {
    const count = new Count(context, brokerName)
    for (const topic of Object.values(GatewayTopic)) {
      const home = await findHome(context, topic, brokerName)
      if (home === null) continue
      const values = new GroupValues(context.admin.requester, home.brokerName, home.epoch)
      await (topic === GatewayTopic.MQTT ? count.mqtt(values) : count.jms(values))
    }
    return [...count.pending.values()]
  }
}

class Count {
  readonly pending = new Map<string, PendingItem>()
  readonly #context: CommandContext
  readonly #brokerName: string
  readonly #ranges = new Map<string, Promise<Range[]>>()
  #topics: Promise<string[]> | null = null

  constructor(context: CommandContext, brokerName: string) {
    this.#context = context
    this.#brokerName = brokerName
  }

  async mqtt(home: GroupValues): Promise<void> {
    // A heartbeat applies only to the sessions that were stored before it, so it is read first.
    const heartbeats = await heartbeatsAt(home)
    for (const [name, { isAlive, positions, unread = [] }] of heartbeats) {
      if (!isAlive) continue
      let isBehind = unread.includes(this.#brokerName)
      for (const [key, offset] of Object.entries(positions))
        isBehind ||= (await this.#rangesOfKey(key)).some(({ end }) => offset < end)
      this.#add('MQTT gateways', name, Number(isBehind), 'its clients are receiving messages')
    }
    for await (const page of home.pages(SESSIONS_SPACE))
      for (const { key, value } of page) {
        const session = parseGatewayValue<StoredMqttSession>(value)
        await this.#addSession(key, session, heartbeats.get(session.owner))
      }
    for (const ranges of this.#ranges.values())
      for (const range of await ranges) this.#addMessages(range, await this.#search(range))
    const own = new GroupValues(this.#context.admin.requester, this.#brokerName)
    for await (const page of own.pages(RECEIVED_SPACE))
      for (const clientId of (await home.versions(SESSIONS_SPACE, page)).keys())
        this.#add(
          'MQTT QoS 2 senders',
          '',
          1,
          `the client ${clientId} has yet to send a PUBREL: ${REMEDY}`
        )
  }

  /** Counts for subscriptions that have had no consumer since a queue appeared, and so no lag. */
  async jms(home: GroupValues): Promise<void> {
    const { requester } = this.#context.admin
    for await (const page of home.pages(JMS_DURABLE_SPACE))
      for (const { key, value } of page) {
        const { topic, group, sinceMs } = parseGatewayValue<StoredJmsSubscription>(value)
        if (group === undefined || sinceMs === undefined) continue
        for (const range of await this.#rangesOf(topic)) {
          if ((await queryOffset(requester, group, range.queue, false)) !== null) continue
          const count = range.end - Math.max(range.start, await this.#offsetAt(range, sinceMs))
          this.#add(
            'JMS messages',
            `${topic}@${group}`,
            count,
            `start a consumer of the subscription ${key}, or unsubscribe it`
          )
        }
      }
  }

  #add(kind: string, subject: string, more: number, reason: string): void {
    const key = `${kind} ${subject}`
    const count = (this.pending.get(key)?.count ?? 0) + more
    if (more > 0) this.pending.set(key, { kind, subject, count, action: 'wait', reason })
  }

  #addMessages({ queue }: Range, { count, clientId }: Missed): void {
    this.#add('MQTT messages', queue.topic, count, `some are for the client ${clientId}: ${REMEDY}`)
  }

  async #addSession(
    clientId: string,
    session: StoredMqttSession,
    beat: Heartbeat | undefined
  ): Promise<void> {
    const { leftMs, expirySeconds } = session
    if (leftMs !== null && leftMs + expirySeconds * 1_000 < this.#context.platform.clock.wallMs())
      return
    const { waiting, filters, sinceMs, offsetOf } = progressOf(session, beat)
    for (const [key, offset] of waiting)
      for (const range of await this.#rangesOfKey(key))
        if (offset >= range.start && offset < range.end)
          this.#addMessages(range, { count: 1, clientId })
    for (const filter of filters) {
      const topics = beginsWithWildcard(filter)
        ? (await this.#allTopics()).filter(topic => rocketTopicOf(topic) === topic)
        : [rocketTopicOf(filter)]
      for (const topic of topics)
        for (const range of await this.#rangesOf(topic)) {
          const { key, readers, end } = range
          const offset = offsetOf(key) ?? (await this.#offsetAt(range, sinceMs))
          if (offset < (readers.get(filter)?.offset ?? end))
            readers.set(filter, { offset, clientId })
        }
    }
  }

  /** Counts the messages that match a reader's filter. Most offline sessions have missed none. */
  async #search({ queue, key, start, end, readers }: Range): Promise<Missed> {
    const { admin, platform } = this.#context
    const known = getOrInsert(searches, this.#context, () => new Map())
    const query = JSON.stringify([start, end, ...readers])
    if (known.get(key)?.query === query) return known.get(key)!.pending
    const filters = new LevelTree<{ offset: number; clientId: string }>()
    let first = end
    for (const [filter, reader] of readers) {
      filters.set(filter, reader)
      first = Math.min(first, reader.offset)
    }
    const pending = { count: 0, clientId: '' }
    const subscription = tagSubscription(queue.topic, '*', 0)
    const options = {
      group: GATEWAY_GROUP,
      queue,
      subscription,
      maxMessages: MESSAGES_PER_PULL
    }
    let mayExpire = false
    for (let offset = Math.max(first, start); offset < end; ) {
      const { messages, nextOffset } = await pullAs(
        admin.requester,
        { ...options, offset },
        readCompressed
      )
      if (nextOffset <= offset) throw new Error(`${key} cannot be read at offset ${offset}`)
      offset = nextOffset
      for (const message of messages) {
        const untilMs = pendingUntilMs(message)
        if (message.queueOffset >= end || untilMs < platform.clock.wallMs()) continue
        filters.matchTopic(mqttTopicOf(queue.topic, message.properties), reader => {
          if (reader.offset > message.queueOffset) return
          pending.count += 1
          pending.clientId = reader.clientId
          mayExpire ||= Number.isFinite(untilMs)
        })
      }
    }
    if (!mayExpire) known.set(key, { query, pending })
    return pending
  }

  #offsetAt({ queue, offsets }: Range, sinceMs: number): Promise<number> {
    const timeMs = Math.max(0, Math.floor(sinceMs - SUBSCRIPTION_SLACK_MS))
    return getOrInsert(offsets, timeMs, () =>
      offsetByTime(this.#context.admin.requester, queue, timeMs)
    )
  }

  #allTopics(): Promise<string[]> {
    const context = this.#context
    this.#topics ??= callLeader(context, this.#brokerName, at => context.admin.topics.all(at)).then(
      all => [...all.keys()]
    )
    return this.#topics
  }

  async #rangesOfKey(key: string): Promise<Range[]> {
    return (await this.#rangesOf(key.split(' ', 1)[0]!)).filter(range => range.key === key)
  }

  #rangesOf(topic: string): Promise<Range[]> {
    return getOrInsert(this.#ranges, topic, () => this.#readRanges(topic))
  }

  async #readRanges(topic: string): Promise<Range[]> {
    const context = this.#context
    const { requester, topics } = context.admin
    const own = this.#brokerName
    const ranges: Range[] = []
    if (!(await this.#allTopics()).includes(topic)) return ranges
    const add = async (brokerName: string, queueId: number, from = 0, to = -1): Promise<void> => {
      const queue = { topic, brokerName, queueId }
      const start = Math.max(
        from,
        await queryBoundaryOffset(requester, RequestCode.GET_MIN_OFFSET, queue)
      )
      const end =
        to >= 0 ? to : await queryBoundaryOffset(requester, RequestCode.GET_MAX_OFFSET, queue)
      const key = `${topic} ${brokerName} ${queueId}`
      if (start < end)
        ranges.push({ queue, key, start, end, readers: new Map(), offsets: new Map() })
    }
    const { perm, readQueueNums } = await callLeader(context, own, at => topics.config(at, topic))
    const logical = (await requester.routes.refresh(topic))?.logical
    if (logical) {
      for (const [queueId, segments] of leadingSegments(
        await configsOf(context, topic, callLeader)
      ))
        for (const [at, { bname, logicOffset }] of segments.entries())
          if (bname === own)
            await add(logical.brokerName, queueId, logicOffset, segments[at + 1]?.logicOffset)
    } else if ((perm & TopicPerm.read) !== 0)
      for (let queueId = 0; queueId < readQueueNums; queueId++) await add(own, queueId)
    return ranges
  }
}
