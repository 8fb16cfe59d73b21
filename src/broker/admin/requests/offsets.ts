import { topicNeed, UPDATE } from '../../../access/index.ts'
import {
  ConsumerOffsetSerializeWrapper,
  request as clientRequest,
  DelayOffsetSerializeWrapper,
  LanguageCode,
  optionalBoolean,
  optionalInt,
  optionalLong,
  optionalText,
  QueryCorrectionOffsetBody,
  type QueueTable,
  type RemotingCommand,
  RequestCode,
  ResetOffsetBody,
  ResetOffsetBodyForC,
  ResponseCode,
  requiredLong,
  requiredText,
  response,
  retryTopic,
  Version,
  versionName
} from '../../../protocol/index.ts'
import type { ConsumerOffset, TopicSettings } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Caller, Handler } from '../../core/handler.ts'
import { readsByPop } from '../../metadata/assignment/index.ts'
import type { ClientInfo } from '../../metadata/clients/index.ts'
import { isStatic, type StaticTopic } from '../../metadata/staticTopics/index.ts'
import { queueCount } from '../../metadata/topics/index.ts'
import type { AdminContext } from '../context.ts'
import { success, systemError } from './refusals.ts'
import { logicalOffsetsByTime, storeLogicalOffsets } from './staticReset.ts'

/** An offset takes some 15 bytes of an answer, where a queue's statistics take 150 or more. */
const OFFSETS_PER_QUEUE_OF_STATS = 10

interface Reset {
  topic: TopicSettings
  group: string
  /** Time in ms; -1 for the queue's end. */
  timestamp: number
  /** Whether offsets may also move forward. */
  force: boolean
}

/**
 * INVOKE_BROKER_TO_RESET_OFFSET (222): resets a group by time, or one queue to an offset with
 * `queueId` and `offset` (5.3). Connected members are told (220), stop, and commit the new offsets.
 * If the group is not connected, tools of 4.9 set the offsets themselves after code 206; for tools
 * of 5.x the broker does it. With useServerSideResetOffset the broker always does it, and the next
 * pull is told.
 */
const resetOffset: Handler<AdminContext> = {
  code: RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
  needsLeader: true,
  async handle(request, caller, broker) {
    const fields = request.extFields
    const name = requiredText(fields, 'topic')
    const topic = broker.topics.find(name)
    if (topic === undefined) return noTopic(request, name)
    const reset: Reset = {
      topic,
      group: requiredText(fields, 'group'),
      timestamp: requiredLong(fields, 'timestamp'),
      force: optionalBoolean(fields, 'isForce') ?? false
    }
    await broker.store.offsets.settle()
    if (isStatic(topic)) return await resetStatic(topic, reset, caller, broker)
    if (broker.config.values.useServerSideResetOffset)
      return await atBroker(request, reset, caller, broker)
    const queueId = optionalInt(fields, 'queueId') ?? -1
    const offset = optionalLong(fields, 'offset') ?? -1
    const table =
      queueId >= 0 && offset >= 0
        ? oneQueue(reset, queueId, offset, broker)
        : await byTime(reset, queueId, request.version, broker)
    if (!Array.isArray(table)) return table
    const isPop = readsByPop(broker, name, reset.group)
    const members = isPop ? [] : [...(broker.consumers.find(reset.group)?.members.values() ?? [])]
    const old = members.find(member => member.version < Version.V3_0_7_SNAPSHOT)
    if (old !== undefined)
      return systemError(
        `the client does not support this feature. version=${versionName(old.version)}`
      )
    if (members.length > 0) tellMembers(reset, table, members, broker)
    else if (isPop || queueId >= 0 || request.version >= Version.V5_0_0)
      await storeOffsets(reset, table, broker)
    else
      return response(
        ResponseCode.CONSUMER_NOT_ONLINE,
        `Consumer not online, so can not reset offset, Group: ${reset.group} Topic: ${name} Timestamp: ${reset.timestamp}`
      )
    broker.logger.info('Consumer offsets reset', {
      group: reset.group,
      topic: name,
      timestamp: reset.timestamp,
      members: members.length,
      by: caller.address
    })
    return success(ResetOffsetBody.encode({ offsetTable: table }))
  }
}

/** Resets a group in the logical queues of a static topic, at its members or in the log. */
async function resetStatic(
  topic: StaticTopic,
  reset: Reset,
  caller: Caller,
  broker: AdminContext
): Promise<RemotingCommand> {
  const { group, timestamp } = reset
  if (broker.groups.find(group) === undefined)
    return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
  const table = await logicalOffsetsByTime(topic, timestamp, caller, broker)
  const members = [...(broker.consumers.find(group)?.members.values() ?? [])]
  if (members.length > 0) tellMembers(reset, table, members, broker)
  else await storeLogicalOffsets(group, table, caller, broker)
  return success(ResetOffsetBody.encode({ offsetTable: table }))
}

/**
 * Resets the offsets at the broker. As in 5.3, connected members do not matter, and offsets may
 * move forward.
 */
async function atBroker(
  request: RemotingCommand,
  reset: Reset,
  caller: Caller,
  broker: AdminContext
): Promise<RemotingCommand> {
  const { topic, group, timestamp } = reset
  const { store } = broker
  const name = topic.topicName
  if (broker.groups.find(group) === undefined)
    return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
  const queueId = optionalInt(request.extFields, 'queueId') ?? -1
  const offset = optionalLong(request.extFields, 'offset') ?? -1
  let table: QueueTable<number> = []
  if (queueId >= 0 && offset >= 0) {
    const one = oneQueue(reset, queueId, offset, broker)
    if (!Array.isArray(one)) return one
    table = one
  } else {
    const { brokerName } = broker.config.settings
    for (let id = 0; id < topic.readQueueNums; id++) {
      if (queueId >= 0 && id !== queueId) continue
      const target =
        timestamp < 0
          ? store.queues.maxOffset(name, id)
          : await store.lookups.offsetByTime(name, id, timestamp)
      table.push([{ brokerName, queueId: id, topic: name }, Math.max(0, target)])
    }
  }
  if (table.length === 0) return systemError('No queues to reset.')
  await broker.resets.put(
    group,
    name,
    table.map(([queue, target]) => ({ queueId: queue.queueId, offset: target }))
  )
  broker.holds.wake(name)
  broker.logger.info('Consumer offsets reset at the broker', {
    group,
    topic: name,
    timestamp,
    queues: table.length,
    by: caller.address
  })
  return success(ResetOffsetBody.encode({ offsetTable: table }))
}

function noTopic(request: RemotingCommand, topic: string): RemotingCommand {
  if (request.version >= Version.V5_0_0)
    return response(ResponseCode.TOPIC_NOT_EXIST, `Topic ${topic} does not exist`)
  return systemError(`[reset-offset] reset offset failed, no topic in this broker. topic=${topic}`)
}

function oneQueue(
  { topic, group }: Reset,
  queueId: number,
  offset: number,
  broker: AdminContext
): QueueTable<number> | RemotingCommand {
  const min = broker.store.queues.minOffset(topic.topicName, queueId)
  const max = broker.store.queues.maxOffset(topic.topicName, queueId)
  if (queueId >= queueCount(topic))
    return systemError(`Queue ${queueId} of topic ${topic.topicName} does not exist`)
  if (broker.groups.find(group) === undefined)
    return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
  if (offset < min || offset > max)
    return systemError(`Target offset ${offset} not in consume queue range [${min}-${max}]`)
  const { brokerName } = broker.config.settings
  return [[{ brokerName, queueId, topic: topic.topicName }, offset]]
}

/** Returns offsets by time. `only` is a queue id; -1 for all queues with messages. */
async function byTime(
  reset: Reset,
  only: number,
  version: number,
  broker: AdminContext
): Promise<QueueTable<number> | RemotingCommand> {
  const topic = reset.topic.topicName
  const { store } = broker
  const { brokerName } = broker.config.settings
  const mayBegin = version >= Version.V5_0_0 && broker.groups.find(reset.group) !== undefined
  const table: QueueTable<number> = []
  for (let queueId = 0; queueId < reset.topic.writeQueueNums; queueId++) {
    if (only >= 0 && queueId !== only) continue
    const current = store.tables.consumerOffset(reset.group, topic, queueId)
    // A group that has not consumed yet may begin anywhere, as with RocketMQ 5.
    if (current < 0 && !mayBegin)
      return systemError(`THe consumer group <${reset.group}> not exist`)
    const target =
      reset.timestamp === -1
        ? store.queues.maxOffset(topic, queueId)
        : Math.max(0, await store.lookups.offsetByTime(topic, queueId, reset.timestamp))
    table.push([
      { brokerName, queueId, topic },
      reset.force || current < 0 || target < current ? target : current
    ])
  }
  return table
}

function tellMembers(
  reset: Reset,
  table: QueueTable<number>,
  members: readonly ClientInfo[],
  broker: AdminContext
): void {
  for (const [{ topic, queueId }, offset] of table)
    broker.offsets.order.told(`${topic}@${reset.group}@${queueId}`, offset)
  const fields = {
    topic: reset.topic.topicName,
    group: reset.group,
    timestamp: String(reset.timestamp),
    isForce: String(reset.force)
  }
  const body = ResetOffsetBody.encode({ offsetTable: table })
  const bodyForC = ResetOffsetBodyForC.encode({
    offsetTable: table.map(([queue, offset]) => ({ ...queue, offset }))
  })
  for (const member of members)
    member.connection.oneway(
      clientRequest(
        RequestCode.RESET_CONSUMER_CLIENT_OFFSET,
        fields,
        member.language === LanguageCode.CPP ? bodyForC : body
      )
    )
}

async function storeOffsets(
  reset: Reset,
  table: QueueTable<number>,
  broker: AdminContext
): Promise<void> {
  const offsets: ConsumerOffset[] = table.map(([queue, offset]) => ({
    group: reset.group,
    topic: queue.topic,
    queueId: queue.queueId,
    offset
  }))
  await broker.store.execute({ type: 'setOffsets', offsets })
}

/**
 * CLONE_GROUP_OFFSET (314): copies another group's offsets of a topic, or of all its topics except
 * retries. Without `offline`, a connected group's current subscriptions limit the topics.
 */
const cloneOffset: Handler<AdminContext> = {
  code: RequestCode.CLONE_GROUP_OFFSET,
  needsLeader: true,
  async handle(request, caller, broker) {
    const fields = request.extFields
    const from = requiredText(fields, 'srcGroup')
    const group = requiredText(fields, 'destGroup')
    const topic = optionalText(fields, 'topic') ?? ''
    const offline = optionalBoolean(fields, 'offline') === true
    if (broker.groups.findOrDefault(group) === undefined)
      return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
    const { store } = broker
    await store.offsets.settle()
    const live = offline ? undefined : broker.consumers.find(from)?.subscriptions
    const all = (): string[] =>
      store.tables.topicsOf(from).filter(name => name !== retryTopic(from))
    const names = topic === '' ? all() : [topic]
    const needs = names.map(name => topicNeed(name, UPDATE))
    const refusal = topic === '' ? broker.gate.lack(clientOf(request, caller), needs) : null
    if (refusal !== null) return refusal
    for (const name of names) {
      if (broker.topics.find(name) === undefined) continue
      if (live !== undefined && live.size > 0 && !live.has(name)) continue
      const queues = store.tables.offsets.get(`${name}@${from}`) ?? new Map<number, number>()
      const offsets: ConsumerOffset[] = []
      for (const [queueId, offset] of queues) offsets.push({ group, topic: name, queueId, offset })
      if (offsets.length > 0) await store.execute({ type: 'setOffsets', offsets })
    }
    broker.logger.info('Consumer offsets cloned', { from, group, topic, by: caller.address })
    return success()
  }
}

/** Stands for Long.MAX_VALUE: the compared group is behind, so nothing needs correction. */
const NOTHING_TO_CORRECT = 2 ** 63

/**
 * QUERY_CORRECTION_OFFSET (308): smallest offset of all groups by queue, without `filterGroups`.
 * RocketMQ also deletes the offsets of those groups.
 */
const correctionOffset: Handler<AdminContext> = {
  code: RequestCode.QUERY_CORRECTION_OFFSET,
  needsLeader: false,
  handle(request, _caller, broker) {
    const topic = requiredText(request.extFields, 'topic')
    const compareGroup = requiredText(request.extFields, 'compareGroup')
    const filtered = new Set((optionalText(request.extFields, 'filterGroups') ?? '').split(','))
    const { store } = broker
    const smallest = new Map<number, number>()
    for (const group of store.tables.groupsOf(topic)) {
      if (filtered.has(group)) continue
      for (const [queueId, offset] of store.tables.offsets.get(`${topic}@${group}`) ?? [])
        if (offset >= store.queues.minOffset(topic, queueId))
          smallest.set(queueId, Math.min(offset, smallest.get(queueId) ?? offset))
    }
    for (const [queueId, offset] of smallest) {
      const compared = store.tables.consumerOffset(compareGroup, topic, queueId)
      if (compared >= 0 && compared < offset) smallest.set(queueId, NOTHING_TO_CORRECT)
    }
    return success(QueryCorrectionOffsetBody.encode({ correctionOffsets: smallest }))
  }
}

/** GET_ALL_CONSUMER_OFFSET (43): RocketMQ's replicas copy offsets with it; here it is for tools. */
const allConsumerOffsets: Handler<AdminContext> = {
  code: RequestCode.GET_ALL_CONSUMER_OFFSET,
  needsLeader: false,
  async handle(_request, caller, broker) {
    const { offsets, light } = broker.store.tables
    let count = light.count
    for (const queues of offsets.values()) count += queues.size
    const size = Math.ceil(count / OFFSETS_PER_QUEUE_OF_STATS)
    return await broker.largeAnswers.run(size, caller.connection, async pace => {
      const offsetTable = new Map<string, Map<number, number>>()
      for (const [key, queues] of offsets) {
        offsetTable.set(key, new Map(queues))
        await pace.step()
      }
      for (const { name, readers } of light.all()) {
        for (let reader = readers; reader !== null; reader = reader.next)
          if (reader.offset >= 0)
            offsetTable.set(`${name}@${reader.group}`, new Map([[0, reader.offset]]))
        await pace.step()
      }
      return success(ConsumerOffsetSerializeWrapper.encode({ offsetTable }))
    })
  }
}

/** GET_ALL_DELAY_OFFSET (45): delivered offset of each delay level in use. */
const allDelayOffsets: Handler<AdminContext> = {
  code: RequestCode.GET_ALL_DELAY_OFFSET,
  needsLeader: false,
  handle(_request, _caller, broker) {
    const offsetTable = new Map<number, number>()
    for (let level = 1; level <= broker.config.settings.delayLevelsMs.length; level++) {
      const offset = broker.store.tables.delayProgress(level)
      if (offset > 0) offsetTable.set(level, offset)
    }
    return success(DelayOffsetSerializeWrapper.encode({ offsetTable }))
  }
}

export const offsetAdminHandlers: readonly Handler<AdminContext>[] = [
  resetOffset,
  cloneOffset,
  correctionOffset,
  allConsumerOffsets,
  allDelayOffsets
]
