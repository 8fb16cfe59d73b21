/** The steps that move the values of the MQTT and JMS gateways. */
import {
  GATEWAY_HOMES,
  GatewayHome,
  GroupValues,
  type Home,
  publishGroups,
  spreadOf
} from '../../client/parts.ts'
import { getOrInsert } from '../../platform/index.ts'
import {
  GatewayTopic,
  HEARTBEATS_SPACE,
  JMS_DURABLE_SPACE,
  type PendingItem,
  parseGatewayValue,
  RETAINED_SPACES,
  RequestCode,
  retainedSpace,
  SESSIONS_SPACE,
  type StoredCheckpoint
} from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { callLeader } from '../cluster/leaders.ts'
import type { ToolStep } from './pending.ts'

const PROTOCOLS = [
  { topic: GatewayTopic.MQTT, space: SESSIONS_SPACE, kind: 'MQTT sessions' },
  { topic: GatewayTopic.JMS, space: JMS_DURABLE_SPACE, kind: 'JMS subscriptions' }
]

/** The fields of `GatewayCheckpoint` (src/gateway/peers.ts) that a drain needs. */
export interface Heartbeat extends StoredCheckpoint {
  /** Only a running MQTT gateway reports these. */
  readonly unread?: readonly string[]
  readonly isAlive: boolean
}

export async function heartbeatsAt(home: GroupValues): Promise<Map<string, Heartbeat>> {
  const found = new Map<string, Heartbeat>()
  for await (const page of home.pages(HEARTBEATS_SPACE))
    for (const { key, value } of page) {
      const gateways = [key.slice(0, key.lastIndexOf(' '))]
      const { dead } = await home.query({ space: HEARTBEATS_SPACE, keys: [''], gateways })
      // A stop or a takeover adds a suffix to the version.
      found.set(key, {
        ...parseGatewayValue<Heartbeat>(value),
        isAlive: dead.length === 0 && /^\d+ /.test(value)
      })
    }
  return found
}

/** Resolves to the record for a group's cluster, or that of gateways which serve all clusters. */
async function homesOf(
  { admin }: CommandContext,
  topic: string,
  brokerName: string
): Promise<GatewayHome> {
  const cluster = (await admin.nameServers.membership()).brokers.get(brokerName)?.cluster
  const homes = new GatewayHome(admin.requester, topic, cluster)
  return (await homes.recorded()) === null ? new GatewayHome(admin.requester, topic) : homes
}

/** Resolves to the home of a protocol's gateways that serve a group; null if none has ever run. */
export async function findHome(
  context: CommandContext,
  topic: string,
  brokerName: string
): Promise<Home | null> {
  const { admin } = context
  const homes = await homesOf(context, topic, brokerName)
  const start =
    (await homes.recorded()) ?? (await admin.requester.routes.refresh(topic))?.queues[0]?.brokerName
  return start === undefined ? null : await homes.find(start)
}

/** Resolves to whether a name server would send a starting gateway to this group. */
async function isRecorded(
  context: CommandContext,
  topic: string,
  brokerName: string
): Promise<boolean> {
  const { admin } = context
  const key = await (await homesOf(context, topic, brokerName)).key()
  for (const at of admin.nameServers.addresses) {
    const { header } = await admin.caller.call(at, RequestCode.GET_KV_CONFIG, {
      namespace: GATEWAY_HOMES,
      key
    })
    if (header.value === brokerName) return true
  }
  return false
}

/** Moves the sessions and subscriptions, if the group is their home. */
export const gatewayHomes: ToolStep = {
  stage: 'writable',
  async pending(context, brokerName) {
    const pending: PendingItem[] = []
    for (const { topic: subject, space, kind } of PROTOCOLS) {
      const home = await findHome(context, subject, brokerName)
      if (home === null) continue
      const values = new GroupValues(context.admin.requester, home.brokerName, home.epoch)
      const isHome = home.brokerName === brokerName || home.successor === brokerName
      if (!isHome && !(await isRecorded(context, subject, brokerName))) continue
      let count = 0
      if (isHome) for await (const page of values.pages(space)) count += page.length
      const item = { subject, action: 'move', reason: '' } as const
      pending.push({ ...item, kind: 'gateway homes', count: 1 }, { ...item, kind, count })
    }
    return pending
  },
  async move(context, brokerName, targets) {
    const { topics } = context.admin
    for (const { topic } of PROTOCOLS) {
      const homes = await homesOf(context, topic, brokerName)
      let home = await findHome(context, topic, brokerName)
      if (home === null) continue
      if (home.brokerName === brokerName && home.successor === '') {
        // Without a record, a starting gateway could choose the other group that has the topic.
        await homes.record(brokerName)
        const target = targets[0]!
        const config = (await callLeader(context, brokerName, at => topics.all(at))).get(topic)
        if (config) await callLeader(context, target, at => topics.putIfAbsent(at, config))
        await homes.fence(home, target)
        home = await homes.find(brokerName)
      }
      if (home.successor !== '') await homes.finish(home)
      if (await isRecorded(context, topic, brokerName))
        await homes.record(home.successor || home.brokerName)
    }
  }
}

/** Topics that a run has copied behind the fence. They get no more retained messages. */
const copiedTopics = new WeakMap<CommandContext, Set<string>>()

/**
 * Counts a topic's retained messages that other groups lack, and copies them if `copies`. The
 * originals stay, because gateways read them until the group is gone.
 */
async function uncopied(
  { admin: { requester } }: CommandContext,
  brokerName: string,
  targets: readonly string[],
  topic: string,
  copies: boolean
): Promise<number> {
  const source = new GroupValues(requester, brokerName)
  const space = retainedSpace(topic)
  let count = 0
  for await (const page of source.pages(space)) {
    if (page.length === 0) break
    const route = await requester.routes.refresh(topic)
    const hosts = (route === null ? [] : publishGroups(route)).filter(name =>
      targets.includes(name)
    )
    if (hosts.length === 0 && copies)
      throw new Error(`${topic} has retained messages, but is writable at no other broker group`)
    if (hosts.length === 0) count += page.length
    for (const [at, name] of hosts.entries()) {
      const target = new GroupValues(requester, name)
      // A version is the time of publication.
      const own = page
        .filter(({ key }) => spreadOf(key) % hosts.length === at)
        .map(entry => ({ space, ...entry, before: Number.parseInt(entry.value, 10) }))
      const present = await target.versions(space, own)
      const missing = own.filter(({ key, before }) => Number(present.get(key) ?? -1) < before)
      count += missing.length
      if (!copies) continue
      await target.change(missing)
      // A client may have deleted some since the page was read.
      const kept = await source.versions(space, missing)
      await target.change(
        missing.flatMap(({ key, before }) =>
          kept.has(key) ? [] : { space, key, version: String(before) }
        )
      )
    }
  }
  return count
}

async function topicsToCopy(context: CommandContext, brokerName: string): Promise<string[]> {
  const topics: string[] = []
  for await (const page of new GroupValues(context.admin.requester, brokerName).pages(
    RETAINED_SPACES
  ))
    for (const { key } of page) topics.push(key)
  return topics.filter(topic => !copiedTopics.get(context)?.has(`${brokerName} ${topic}`))
}

export const retainedMessages: ToolStep = {
  stage: 'draining',
  async pending(context, brokerName, targets) {
    const pending: PendingItem[] = []
    for (const subject of await topicsToCopy(context, brokerName)) {
      const count = await uncopied(context, brokerName, targets, subject, false)
      pending.push({ kind: 'retained messages', subject, count, action: 'move', reason: '' })
    }
    return pending
  },
  async move(context, brokerName, targets) {
    for (const topic of await topicsToCopy(context, brokerName)) {
      await uncopied(context, brokerName, targets, topic, true)
      getOrInsert(copiedTopics, context, () => new Set()).add(`${brokerName} ${topic}`)
    }
  }
}
