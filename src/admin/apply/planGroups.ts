/** Plans the changes of consumer groups, which are the same in all broker groups. */
import { isDeepStrictEqual } from 'node:util'
import { nullOnCode } from '../../client/parts.ts'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  compareText,
  diffOf,
  dlqTopic,
  isProtecting,
  isSystemGroup,
  PROTECTED_ATTRIBUTE,
  RETRY_PREFIX,
  RequestCode,
  retryTopic,
  type SubscriptionGroupConfig
} from '../../protocol/index.ts'
import { entriesOf, type GroupSpec } from './format.ts'
import {
  addFields,
  type Change,
  differences,
  fieldChange,
  newChange,
  OPERATING,
  type Planning,
  planNamespaces,
  stepAt
} from './plan.ts'
import { countText, type FieldChange } from './planText.ts'
import {
  changeBetween,
  GROUP_TABLE,
  type SettingValues,
  valuesBeyond,
  withValues
} from './settings.ts'
import type { ClusterState, GroupState } from './state.ts'

/** A consumer group's settings in the broker groups that have it. */
type Copies = Map<GroupState, SubscriptionGroupConfig>

const BACKLOG_SETTINGS = ['protected', 'releasedBacklogs']

export async function planConsumerGroups(planning: Planning): Promise<void> {
  const { file, options, state } = planning
  const declared = entriesOf(file.consumerGroups)
  if (declared.length === 0 && !(options.prune && 'consumerGroups' in file)) return
  const present = await consumerGroupCopies(state)
  await forEachConcurrently(declared, ([name, spec]) =>
    planGroup(planning, name, spec, present.get(name) ?? new Map())
  )
  const pruned = [...present].filter(
    ([name]) => !isSystemGroup(name) && planning.prunes('consumerGroups', name)
  )
  await forEachConcurrently(pruned, ([name, copies]) => planDeletion(planning, name, copies))
}

export async function consumerGroupCopies({ groups }: ClusterState): Promise<Map<string, Copies>> {
  const all = new Map<string, Copies>()
  for (const group of groups)
    for (const [name, config] of (await group.consumerGroups()).configs)
      all.set(name, (all.get(name) ?? new Map()).set(group, config))
  return all
}

/** Returns the copy that an operator has changed: a consumer creates one with the defaults. */
export function leadingCopy(name: string, copies: Copies): SubscriptionGroupConfig {
  const initial = GROUP_TABLE.initial(name)
  const isChanged = (config: SubscriptionGroupConfig): boolean =>
    Object.keys(valuesBeyond(GROUP_TABLE, config, initial)).length > 0
  return [...copies.values()].find(isChanged) ?? initial
}

/** Returns the topics that a consumer group may not read, of those that exist. */
export async function forbiddenTopics({ groups }: ClusterState, name: string): Promise<string[]> {
  const topics = new Set<string>()
  for (const group of groups)
    for (const topic of (await group.consumerGroups()).forbidden.get(name)?.keys() ?? [])
      if ((await group.topics()).configs.has(topic)) topics.add(topic)
  return [...topics].sort(compareText)
}

async function planGroup(
  planning: Planning,
  name: string,
  spec: GroupSpec,
  copies: Copies
): Promise<void> {
  const change = newChange('consumer group', name, copies.size === 0 ? 'create' : 'change')
  const isReferenced = ['consumeModes', 'forbiddenTopics', 'namespaces'].some(key => key in spec)
  planSettings(planning, change, withoutSums(planning, spec, copies), copies, isReferenced)
  await checkBacklog(planning, change, copies)
  await planModes(planning, change, spec)
  await planForbiddenTopics(planning, change, spec)
  const first = planning.state.groups[0]!
  await planNamespaces(change, first, { consumerGroup: name }, spec.namespaces)
  planning.add(change)
}

/** Divides the retry queues that `exportMetadata` has added up. */
function withoutSums(
  { file, state }: Planning,
  spec: SettingValues,
  copies: Copies
): SettingValues {
  const total = spec['retryQueues']
  if (file.origin !== 'rocketmqSums' || typeof total !== 'number') return spec
  const counts = [...copies.values()].map(({ retryQueueNums }) => retryQueueNums)
  const matches = counts.reduce((sum, count) => sum + count, 0) === total || counts.includes(total)
  return { ...spec, retryQueues: matches ? undefined : Math.ceil(total / state.groups.length) }
}

/** With `isReferenced`, later steps need the consumer group in every broker group. */
function planSettings(
  planning: Planning,
  change: Change,
  values: SettingValues,
  copies: Copies,
  isReferenced: boolean
): void {
  const { name } = change
  const { nowMs } = planning.options
  const leading = leadingCopy(name, copies)
  const desired = (base: SubscriptionGroupConfig, resets = planning.resets) =>
    withValues(GROUP_TABLE, name, base, values, { resets, nowMs })
  const result = desired(leading)
  const growth = result.groupRetryPolicy.exponentialRetryPolicy
  if (growth !== undefined && growth.max < growth.initial)
    planning.problems.push(`consumer group ${name}: retryPolicy: maxMs is less than initialMs`)
  const kept = differences(GROUP_TABLE, result, desired(leading, true))
  if (!result.consumeEnable && values['paused'] === undefined)
    kept.push(fieldChange('paused', true, false))
  planning.noteKept(`consumer group ${name}`, kept)
  const fields = new Map<GroupState, FieldChange[]>()
  for (const group of planning.state.groups) {
    const present = copies.get(group) ?? null
    const base = present ?? leading
    const changed = differences(GROUP_TABLE, base, desired(base))
    fields.set(group, changed)
    // A group that only a consumer has created needs no copies while it has the defaults.
    const isNeeded = present === null && (copies.size === 0 || isReferenced)
    if (changed.length === 0 && !isNeeded) continue
    const request = changeBetween(base, desired(base))
    change.steps.push(
      stepAt(group, ({ topics }, at, isFirst) =>
        topics.changeGroup(at, name, request, { initial: base, ...(isFirst && { present }) })
      )
    )
  }
  addFields(change, fields)
  if (change.steps.length > 0)
    change.needs.push({ resource: { type: 'Group', name }, actions: ['Create'] })
}

/** Adds the risk of a change after which a full disk may delete the group's backlog. */
async function checkBacklog(planning: Planning, change: Change, copies: Copies): Promise<void> {
  const fields = change.fields.filter(({ setting }) => BACKLOG_SETTINGS.includes(setting))
  if (fields.length === 0) return
  change.superOnly = 'protect or release a backlog'
  const exposes = fields.some(({ setting, before, after }) =>
    setting === 'protected'
      ? after === false || before === true
      : (after as string[]).some(topic => !(before as string[] | null)?.includes(topic))
  )
  const count = exposes && copies.size > 0 ? await backlogOf(planning, change.name) : 0
  const text = `lets a full disk delete its backlog of ${countText(count, 'message')}`
  if (count > 0) change.risks.push({ option: 'allowDataLoss', text })
}

async function backlogOf({ state, admin }: Planning, name: string): Promise<number> {
  let count = 0
  for (const { address } of state.groups)
    for (const [, offsets] of (await admin.offsets.consumeStats(address, name)).offsetTable)
      count += Math.max(0, diffOf(offsets))
  return count
}

/** Returns the broker groups that have a topic once the plan is applied, and reports if none do. */
async function hostsOf(planning: Planning, change: Change, topic: string): Promise<GroupState[]> {
  const hosts: GroupState[] = []
  const planned = planning.plannedHosts.get(topic)
  for (const group of planning.state.groups)
    if (planned?.includes(group) ?? (await group.topics()).configs.has(topic)) hosts.push(group)
  if (hosts.length === 0)
    planning.problems.push(`consumer group ${change.name}: there is no topic ${topic}`)
  return hosts
}

async function planModes(planning: Planning, change: Change, spec: GroupSpec): Promise<void> {
  const consumerGroup = change.name
  for (const [topic, { mode, shareQueues = 0 }] of entriesOf(spec.consumeModes)) {
    if (topic.startsWith(RETRY_PREFIX))
      planning.problems.push(`consumer group ${consumerGroup}: ${topic} cannot have a mode`)
    const fields = new Map<GroupState, FieldChange[]>()
    const setting = { topic, consumerGroup, mode, popShareQueueNum: shareQueues }
    for (const host of await hostsOf(planning, change, topic)) {
      const before = (await host.modes()).get(consumerGroup)?.get(topic)
      if (isDeepStrictEqual(before, { mode, shareQueues })) continue
      fields.set(host, [fieldChange(`consumeModes.${topic}`, before, { mode, shareQueues })])
      change.steps.push(stepAt(host, ({ brokers }, at) => brokers.setRequestMode(at, setting)))
    }
    addFields(change, fields)
    if (fields.size > 0) change.needs.push(OPERATING)
  }
}

async function planForbiddenTopics(
  planning: Planning,
  change: Change,
  spec: GroupSpec
): Promise<void> {
  if (spec.forbiddenTopics === undefined) return
  const group = change.name
  const before = await forbiddenTopics(planning.state, group)
  const after = [...new Set(spec.forbiddenTopics)].sort(compareText)
  if (isDeepStrictEqual(before, after)) return
  const field = fieldChange('forbiddenTopics', before, after)
  addFields(change, new Map([[planning.state.groups[0]!, [field]]]))
  change.needs.push({ resource: { type: 'Group', name: group }, actions: ['Update'] })
  for (const topic of new Set([...before, ...after])) {
    const readable = !after.includes(topic)
    // The deletion of a topic removes its entries.
    const isDeleted = planning.plannedHosts.get(topic)?.length === 0
    if (readable ? isDeleted : before.includes(topic)) continue
    change.needs.push({ resource: { type: 'Topic', name: topic }, actions: ['Update'] })
    const code = RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN
    for (const host of await hostsOf(planning, change, topic))
      change.steps.push(
        stepAt(host, ({ caller }, at) => caller.request(at, code, { group, topic, readable }))
      )
  }
}

/** Plans the deletion as `deleteSubGroup -c` makes it: with its retries and dead letters. */
async function planDeletion(planning: Planning, name: string, copies: Copies): Promise<void> {
  const { state, admin } = planning
  const change = newChange('consumer group', name, 'delete')
  const addRisk = (count: number, text: string): void => {
    if (count > 0) change.risks.push({ option: 'allowDataLoss', text })
  }
  let [letters, clients] = [0, 0]
  const topics = new Set<string>()
  for (const group of state.groups) {
    const { configs } = await group.topics()
    for (const topic of [retryTopic(name), dlqTopic(name)])
      if (configs.has(topic)) topics.add(topic)
    if (configs.has(dlqTopic(name))) letters += await group.messages(dlqTopic(name))
    const members = await admin.topics
      .consumerConnection(group.address, name)
      .catch(nullOnCode('REFUSED'))
    clients = Math.max(clients, members?.connectionSet.length ?? 0)
    change.steps.push(stepAt(group, (own, at) => own.topics.deleteGroup(at, name, false)))
  }
  const backlog = await backlogOf(planning, name)
  addRisk(
    backlog,
    `gives up its ${countText(backlog, 'unconsumed message')}, and deletes its pending retries`
  )
  addRisk(letters, `deletes its ${countText(letters, 'dead letter')}`)
  addRisk(clients, `deletes the retries of its ${countText(clients, 'connected consumer')}`)
  for (const topic of topics) change.steps.push(own => own.admin.deleteTopic(state.cluster!, topic))
  change.needs.push({ resource: { type: 'Group', name }, actions: ['Delete'] })
  if (isProtecting(leadingCopy(name, copies).attributes.get(PROTECTED_ATTRIBUTE)))
    change.superOnly = 'delete a protected group'
  planning.add(change)
}
