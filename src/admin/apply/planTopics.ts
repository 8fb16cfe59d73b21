/** Plans the changes of topics: their broker groups, their settings and their deletion. */
import { orderedGroups, type TopicChange } from '../../client/index.ts'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  featureProblem,
  isGatewayTopic,
  isLightQueue,
  isSystemTopic,
  keepsOrder,
  kindConflict,
  RequestCode,
  TopicConfig,
  topicTypeOf
} from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { growStaticTopic, moveStaticQueues } from '../topics/staticTopicCommands.ts'
import { ORDER_NAMESPACE } from '../topics/topicCommands.ts'
import { ALL, entriesOf, type TopicSpec } from './format.ts'
import {
  addFields,
  type Change,
  differences,
  fieldChange,
  newChange,
  type Planning,
  planNamespaces,
  stepAt
} from './plan.ts'
import type { FieldChange } from './planText.ts'
import { changeBetween, type SettingValues, TOPIC_TABLE, withValues } from './settings.ts'
import { type GroupState, staticLayout, topicHosts } from './state.ts'
import { checkTopicChange, deletionRisks, kindSettingsOf } from './topicChecks.ts'

/** The queues of a topic that RocketMQ's `updateTopicList` creates without a number. */
const LISTED_QUEUES = 16
/** The settings on which the route of an ordered topic depends. */
const ROUTE_SETTINGS = ['ordered', 'queues', 'brokerGroups']

export async function planTopics(planning: Planning): Promise<void> {
  const declared = entriesOf(planning.file.topics)
  if (declared.length === 0 && !(planning.options.prune && 'topics' in planning.file)) return
  const hosts = await topicHosts(planning.state)
  await forEachConcurrently(declared, ([name, spec]) =>
    new TopicPlanner(planning, name, spec, hosts.get(name) ?? []).plan()
  )
  const pruned = [...hosts].filter(([name]) => isUserTopic(name) && planning.prunes('topics', name))
  await forEachConcurrently(pruned, ([name, groups]) => planDeletion(planning, name, groups))
  await checkCapacity(planning)
}

/** Returns false for the topics that consumer groups and gateways get without an operator. */
export function isUserTopic(name: string): boolean {
  return !name.startsWith('%') && !isGatewayTopic(name)
}

async function planDeletion(
  planning: Planning,
  name: string,
  hosts: readonly GroupState[]
): Promise<void> {
  const change = newChange('topic', name, 'delete')
  change.risks.push(...(await deletionRisks(planning, name, hosts)))
  change.needs.push({ resource: { type: 'Topic', name }, actions: ['Delete'] })
  change.steps.push(({ admin }) => admin.deleteTopic(planning.state.cluster!, name))
  // A later topic of this name would inherit the list of queues.
  if ((await hosts[0]!.topics()).configs.get(name)?.order === true)
    change.steps.push(({ admin }) => admin.nameServers.deleteKv(ORDER_NAMESPACE, name))
  planning.plannedHosts.set(name, [])
  planning.add(change)
}

async function checkCapacity({ state, plannedHosts, problems }: Planning): Promise<void> {
  for (const group of state.groups) {
    const { configs, system } = await group.topics()
    const added = [...plannedHosts].filter(
      ([name, hosts]) => hosts.includes(group) && !configs.has(name)
    )
    if (added.length === 0) continue
    const max = Number((await group.config()).get('maxTopics'))
    const present = [...configs.keys()].filter(
      name => !system.has(name) && isUserTopic(name)
    ).length
    if (max > 0 && present + added.length > max)
      problems.push(
        `${group.name} has ${present} topics and maxTopics=${max}: ${added.length} more do not fit`
      )
  }
}

function settingsWithoutQueues(config: TopicConfig): TopicChange {
  const { topicName, readQueueNums, writeQueueNums } = config
  return changeBetween(TopicConfig.of({ topicName, readQueueNums, writeQueueNums }), config)
}

function namesOf(groups: readonly GroupState[]): string[] {
  return groups.map(({ name }) => name)
}

async function runToEnd(changes: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of changes);
}

/** Plans one topic that the file declares. */
class TopicPlanner {
  readonly #planning: Planning
  readonly #name: string
  readonly #spec: TopicSpec
  /** The broker groups that have the topic now, with its settings there. */
  readonly #present = new Map<GroupState, TopicConfig>()
  readonly #hosts: readonly GroupState[]
  readonly #change: Change

  constructor(planning: Planning, name: string, spec: TopicSpec, hosts: readonly GroupState[]) {
    this.#planning = planning
    this.#name = name
    this.#spec = spec
    this.#hosts = hosts
    this.#change = newChange('topic', name, hosts.length === 0 ? 'create' : 'change')
  }

  async plan(): Promise<void> {
    const [planning, name, change] = [this.#planning, this.#name, this.#change]
    for (const group of planning.state.groups) {
      const { configs, system } = await group.topics()
      if (system.has(name) || isSystemTopic(name) || isLightQueue(name))
        return this.#problem('the brokers manage this name: remove it from the file')
      if (configs.has(name)) this.#present.set(group, configs.get(name)!)
    }
    const layout = await staticLayout(name, this.#hosts)
    const isStatic = this.#spec.static ?? layout !== null
    if (this.#hosts.length > 0 && isStatic !== (layout !== null))
      return this.#problem(`static cannot change: write static: ${!isStatic}, or use a new name`)
    const targets = this.#targets(layout?.writers ?? this.#hosts, isStatic)
    if (targets.length === 0) return this.#problem('no broker group can have it')
    const holders = isStatic ? planning.state.groups : targets
    planning.plannedHosts.set(name, holders)
    for (const [key] of entriesOf(this.#spec.overrides))
      if (planning.state.cluster !== null && !namesOf(holders).includes(key))
        this.#problem(`overrides: ${key} does not have it`)
    if (isStatic) await this.#planStatic(targets, layout)
    else await this.#planOrdinary(targets)
    if (change.steps.length > 0)
      change.needs.push({ resource: { type: 'Topic', name }, actions: ['Create'] })
    await planNamespaces(change, targets[0]!, { topic: name }, this.#spec.namespaces)
    planning.add(change)
  }

  #problem(text: string): void {
    this.#planning.problems.push(`topic ${this.#name}: ${text}`)
  }

  /** Returns the broker groups that are to have its queues; `current` have them now. */
  #targets(current: readonly GroupState[], isStatic: boolean): readonly GroupState[] {
    const { state, file, resets, notes } = this.#planning
    const { brokerGroups } = this.#spec
    const all = state.groups.filter(group => !group.isLeaving || current.includes(group))
    if (Array.isArray(brokerGroups)) {
      // With `-b`, the other broker groups are not known.
      for (const name of state.cluster === null ? [] : brokerGroups)
        if (!namesOf(all).includes(name))
          this.#problem(`brokerGroups: ${name} is not one of ${namesOf(all).join(', ')}`)
      return all.filter(({ name }) => brokerGroups.includes(name))
    }
    if (brokerGroups === ALL || current.length === 0) return all
    const stays =
      isStatic ||
      !isUserTopic(this.#name) ||
      [...this.#present.values()].some(config => keepsOrder(kindSettingsOf(config)))
    if (!stays && (resets || file.origin === 'rocketmqList')) return all
    if (current.length < all.length && isUserTopic(this.#name))
      notes.push(`topic ${this.#name} stays in ${namesOf(current).join(', ')} only`)
    return current
  }

  #valuesAt(group: GroupState): SettingValues {
    const overrides = new Map(entriesOf(this.#spec.overrides))
    const values: SettingValues = { ...this.#spec, ...overrides.get(group.name) }
    // A drain has closed the topic there, and the broker keeps it closed.
    return group.isLeaving ? { ...values, readable: undefined, writable: undefined } : values
  }

  /** Returns the settings with which a broker group starts that lacks the topic. */
  #initial(): TopicConfig {
    const sibling = [...this.#present].find(([group]) => !group.isLeaving)?.[1]
    if (sibling !== undefined) return { ...sibling, readQueueNums: sibling.writeQueueNums }
    const initial = TOPIC_TABLE.initial(this.#name)
    if (this.#planning.file.origin !== 'rocketmqList') return initial
    return { ...initial, readQueueNums: LISTED_QUEUES, writeQueueNums: LISTED_QUEUES }
  }

  #withValues(base: TopicConfig, values: SettingValues, resets: boolean): TopicConfig {
    const { nowMs } = this.#planning.options
    return withValues(TOPIC_TABLE, this.#name, base, values, { resets, nowMs })
  }

  /** Divides the sums of `exportMetadata`, unless the broker groups already match them. */
  #withoutSums(values: SettingValues, targets: readonly GroupState[]): SettingValues {
    if (this.#planning.file.origin !== 'rocketmqSums' || targets.length === 1) return values
    const share = (key: string, field: 'readQueueNums' | 'writeQueueNums'): unknown => {
      const total = values[key]
      const counts = [...this.#present.values()].map(config => config[field])
      const isSum = counts.reduce((sum, count) => sum + count, 0) === total
      // An export of one broker group looks the same, and has no sums.
      const isEach = counts.length > 0 && counts.every(count => count === total)
      if (typeof total !== 'number' || isSum || isEach) return undefined
      return Math.ceil(total / targets.length)
    }
    return {
      ...values,
      queues: share('queues', 'writeQueueNums'),
      readQueues: share('readQueues', 'readQueueNums')
    }
  }

  async #planOrdinary(targets: readonly GroupState[]): Promise<void> {
    const [planning, change] = [this.#planning, this.#change]
    const fields = new Map<GroupState, FieldChange[]>()
    const results = new Map<string, TopicConfig>()
    await this.#planPlacement(targets)
    for (const group of targets) {
      const values = this.#withoutSums(this.#valuesAt(group), targets)
      const present = this.#present.get(group) ?? null
      const base = present ?? this.#initial()
      const after = this.#withValues(base, values, planning.resets)
      await this.#settleReadQueues(group, present, after, values['readQueues'] !== undefined)
      const changed = await this.#planSettings(group, present, base, after)
      // The number of read queues is shown only where it does not follow the other.
      const follows = [base, after].every(each => each.readQueueNums === each.writeQueueNums)
      const shown = changed.filter(({ setting }) => setting !== 'readQueues' || !follows)
      if (change.action === 'create' && !shown.some(({ setting }) => setting === 'queues'))
        shown.unshift(fieldChange('queues', undefined, after.writeQueueNums))
      fields.set(group, shown)
      results.set(group.name, after)
    }
    addFields(change, fields)
    for (const group of this.#hosts.filter(host => !targets.includes(host)))
      change.steps.push(context => this.#removeFrom(context, group))
    this.#planFixedRoute(results)
  }

  /** Plans the list of queues that name servers keep for a topic with `ordered: true`. */
  #planFixedRoute(results: ReadonlyMap<string, TopicConfig>): void {
    const [name, { steps, fields }, { state }] = [this.#name, this.#change, this.#planning]
    if (![...results.values()].some(({ order }) => order)) {
      // Brokers would set the flag again while the name servers have the list.
      if ([...this.#present.values()].some(({ order }) => order) && state.cluster !== null)
        steps.unshift(({ admin }) => admin.nameServers.deleteKv(ORDER_NAMESPACE, name))
      return
    }
    if (!fields.some(({ setting }) => ROUTE_SETTINGS.includes(setting))) return
    const known = new Set(namesOf(state.groups))
    steps.push(async ({ admin: { nameServers } }) => {
      const stored =
        this.#hosts.length === 0 && state.cluster !== null
          ? null
          : await nameServers.kv(ORDER_NAMESPACE, name)
      // The groups keep their positions, or the keys of all of them would move.
      const listed = orderedGroups(stored ?? '').filter(
        ({ brokerName }) => results.has(brokerName) || !known.has(brokerName)
      )
      for (const brokerName of results.keys())
        if (listed.every(each => each.brokerName !== brokerName))
          listed.push({ brokerName, count: 0 })
      const parts = listed.map(
        ({ brokerName, count }) =>
          `${brokerName}:${results.get(brokerName)?.writeQueueNums ?? count}`
      )
      await nameServers.putKv(ORDER_NAMESPACE, name, parts.join(';'))
    })
  }

  /** Keeps the written queues readable, and those with messages unless the file names fewer. */
  async #settleReadQueues(
    group: GroupState,
    present: TopicConfig | null,
    after: TopicConfig,
    isNamed: boolean
  ): Promise<void> {
    const { writeQueueNums: queues } = after
    if (isNamed) {
      if (after.readQueueNums < queues)
        this.#problem(`readQueues cannot be less than its ${queues} queues, which are written`)
      return
    }
    if (present?.writeQueueNums === queues && present.readQueueNums >= queues) return
    const shrinks = present !== null && present.readQueueNums > queues
    if (!shrinks || (await group.messages(this.#name, queues)) === 0) after.readQueueNums = queues
    else
      this.#planning.notes.push(
        `topic ${this.#name} keeps ${present.readQueueNums} readable queues in ${group.name}, because they have messages. Once those are consumed, write readQueues: ${queues}`
      )
  }

  /** Plans the request to one broker group. Returns the settings that it changes. */
  async #planSettings(
    group: GroupState,
    present: TopicConfig | null,
    base: TopicConfig,
    after: TopicConfig,
    isStatic = false
  ): Promise<FieldChange[]> {
    const [planning, name, change] = [this.#planning, this.#name, this.#change]
    if (this.#hosts.length > 0) this.#keepFixed(base, after)
    const changed = differences(TOPIC_TABLE, base, after)
    planning.noteKept(`topic ${name}`, this.#omitted(group, after))
    if (present !== null && changed.length === 0) return []
    const kindOf = (config: TopicConfig) => kindSettingsOf(config, isStatic)
    const conflict = kindConflict(kindOf(after), present === null ? undefined : kindOf(present))
    if (conflict !== null) this.#problem(conflict)
    const isMixed = topicTypeOf(kindOf(after)) === 'MIXED' && topicTypeOf(kindOf(base)) !== 'MIXED'
    if (isMixed && (await group.config()).get('enableMixedMessageType') === 'false')
      this.#problem(`type: MIXED needs enableMixedMessageType=true at ${group.name}`)
    if (present !== null) {
      const { problems, risks } = await checkTopicChange(planning, group, present, after)
      for (const problem of problems) this.#problem(problem)
      change.risks.push(...risks)
    }
    // A new static topic gets its queues in an earlier step, and then only its settings here.
    const request =
      isStatic && present === null ? settingsWithoutQueues(after) : changeBetween(base, after)
    change.steps.push(async context => {
      const step = stepAt(group, async ({ topics }, at, isFirst) => {
        // The queues of a static topic may have changed in an earlier step.
        const known = isFirst && !isStatic ? { present } : {}
        const { remark } = await topics.change(at, name, request, { initial: base, ...known })
        if (remark) context.warn(`${group.name}: ${remark}`)
      })
      await step(context)
    })
    return changed
  }

  /** Returns the settings that the file omits, and that would change with `--prune`. */
  #omitted(group: GroupState, after: TopicConfig): FieldChange[] {
    const { queues, readQueues, ...values } = this.#valuesAt(group)
    const reset = differences(TOPIC_TABLE, after, this.#withValues(after, values, true))
    return reset.filter(({ setting }) => values[setting] === undefined)
  }

  /** Reports a change of a setting that is fixed, and undoes one that only spells its default. */
  #keepFixed(base: TopicConfig, after: TopicConfig): void {
    for (const [key, { fixedDefault, read, write }] of Object.entries(TOPIC_TABLE.settings)) {
      if (fixedDefault === undefined) continue
      const stored = read(base) ?? fixedDefault
      if (stored === (read(after) ?? fixedDefault)) write(after, read(base), 0)
      else this.#problem(`${key} cannot change: write ${key}: ${stored}, or use a new name`)
    }
  }

  /** Shows and checks the broker groups that gain or lose the topic. */
  async #planPlacement(targets: readonly GroupState[]): Promise<void> {
    const [planning, name, change, hosts] = [this.#planning, this.#name, this.#change, this.#hosts]
    if (!this.#showPlacement(hosts, targets) || hosts.length === 0) return
    const removed = hosts.filter(host => !targets.includes(host))
    if (removed.length > 0) {
      change.risks.push(...(await deletionRisks(planning, name, removed)))
      change.needs.push({ resource: { type: 'Topic', name }, actions: ['Delete'] })
    }
    const settings = kindSettingsOf(this.#present.get(hosts[0]!)!)
    if (!keepsOrder(settings)) return
    const counts = await Promise.all(hosts.map(host => host.messages(name)))
    if (counts.every(count => count === 0)) return
    const problem = featureProblem(settings, 'moreQueues')
    if (problem !== null) return this.#problem(problem)
    const text = 'other broker groups move its keys, whose new messages may overtake the old ones'
    change.risks.push({ option: 'moveKeys', text })
  }

  /** Returns whether the broker groups change. */
  #showPlacement(before: readonly GroupState[], after: readonly GroupState[]): boolean {
    if (String(namesOf(before)) === String(namesOf(after))) return false
    const field = fieldChange('brokerGroups', namesOf(before), namesOf(after))
    this.#change.fields.push(before.length === 0 ? { ...field, before: null } : field)
    return true
  }

  async #removeFrom(context: CommandContext, group: GroupState): Promise<void> {
    const topic = this.#name
    await stepAt(group, ({ topics }, at) => topics.delete(at, topic))(context)
    const fields = { topic, clusterName: this.#planning.state.cluster, brokerName: group.name }
    await context.admin.requester.nameServers.requestEach(
      RequestCode.DELETE_TOPIC_IN_NAMESRV,
      fields
    )
  }

  async #planStatic(
    targets: readonly GroupState[],
    layout: { writers: readonly GroupState[]; queues: number } | null
  ): Promise<void> {
    const [planning, name, change] = [this.#planning, this.#name, this.#change]
    if (planning.file.origin === 'native') this.#planStaticQueues(targets, layout)
    const fields = new Map<GroupState, FieldChange[]>()
    // Each broker group has a static topic, even without queues.
    const holders = change.steps.length > 0 ? planning.state.groups : this.#hosts
    for (const group of holders) {
      const { queues, readQueues, ...values } = this.#valuesAt(group)
      const present = this.#present.get(group) ?? null
      const base = present ?? this.#initial()
      const after = this.#withValues(base, values, planning.resets)
      if (layout === null) this.#keepFixed(base, after)
      fields.set(group, await this.#planSettings(group, present, base, after, true))
    }
    addFields(change, fields)
    if (change.action === 'create')
      change.fields.unshift({ ...fieldChange('static', undefined, true), before: null })
    planning.plannedHosts.set(name, holders)
  }

  #planStaticQueues(
    targets: readonly GroupState[],
    layout: { writers: readonly GroupState[]; queues: number } | null
  ): void {
    const [name, change, values] = [this.#name, this.#change, this.#spec as SettingValues]
    const before = layout?.queues ?? 0
    const fallback = layout?.queues ?? TOPIC_TABLE.initial(name).writeQueueNums
    const queues = typeof values['queues'] === 'number' ? values['queues'] : fallback
    const overrides = entriesOf<SettingValues>(this.#spec.overrides).map(([, each]) => each)
    if ('readQueues' in values || overrides.some(each => 'queues' in each || 'readQueues' in each))
      this.#problem('a static topic has only one number of queues, for all broker groups')
    if (queues < Math.max(1, before))
      this.#problem(`a static topic cannot have fewer than ${Math.max(1, before)} queues`)
    if (Array.isArray(this.#spec.brokerGroups) && queues < targets.length)
      this.#problem(`${targets.length} broker groups cannot share ${queues} queues`)
    const hosts = targets.slice(0, queues)
    const names = new Set(namesOf(hosts))
    if (queues > before) {
      const field = fieldChange('queues', before, queues)
      change.fields.push(layout === null ? { ...field, before: null } : field)
      change.steps.push(context => runToEnd(growStaticTopic(context, name, names, queues)))
    }
    if (this.#showPlacement(layout?.writers ?? [], hosts) && layout !== null)
      change.steps.push(context => runToEnd(moveStaticQueues(context, name, names)))
  }
}
