/** Describes a cluster as a file. Applying that file to the same cluster changes nothing. */
import { isDeepStrictEqual } from 'node:util'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  compareText,
  DLQ_PREFIX,
  GATEWAY_GROUP,
  isSystemGroup,
  loadYaml
} from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'
import {
  type FileContent,
  type GroupSpec,
  isOwned,
  type TopicSpec,
  type UserSpec
} from './format.ts'
import { consumerGroupCopies, forbiddenTopics, leadingCopy } from './planGroups.ts'
import { quotaSpecOf } from './planQuotas.ts'
import { isUserTopic } from './planTopics.ts'
import { storedUsers } from './planUsers.ts'
import { policiesOf } from './policies.ts'
import { GROUP_TABLE, type SettingValues, TOPIC_TABLE, valuesBeyond } from './settings.ts'
import { type ClusterState, type GroupState, staticLayout, topicHosts } from './state.ts'

export interface ExportOptions {
  /** The names and prefixes to export; by default all. */
  readonly owns?: readonly string[] | undefined
  readonly withPasswords?: boolean
}

/**
 * Returns the content of the file, sorted by name. It omits the settings that have their defaults.
 * @throws CommandError if the passwords are requested, and the brokers withhold them.
 */
export async function exportCluster(
  state: ClusterState,
  { owns = ['*'], withPasswords = false }: ExportOptions
): Promise<FileContent> {
  const selected = <T>(all: ReadonlyMap<string, T>): [string, T][] =>
    [...all].filter(([name]) => isOwned(owns, name))
  const first = state.groups[0]!
  const quotas = await first.quotas()
  const limits = new Map(quotas?.accounts.map(({ account, own }) => [account, quotaSpecOf(own)]))
  const hosts = await topicHosts(state)
  return {
    owns: [...owns],
    exact: true,
    topics: await sectionOf(selected(hosts), (name, groups) => topicSpecOf(state, name, groups)),
    consumerGroups: await sectionOf(selected(await consumerGroupCopies(state)), (name, copies) => {
      const values = valuesBeyond(GROUP_TABLE, leadingCopy(name, copies), GROUP_TABLE.initial(name))
      // Operators protect the backlog of the gateways' subscribers through their group.
      const isConfigured = name === GATEWAY_GROUP && Object.keys(values).length > 0
      return isSystemGroup(name) && !isConfigured ? null : groupSpecOf(state, name, values, hosts)
    }),
    users: await sectionOf(selected(await storedUsers(first, withPasswords)), (name, user) => {
      if (withPasswords && user.password === undefined)
        throw new CommandError(`only a super user may export the password of ${name}`)
      return {
        ...(withPasswords && { password: user.password }),
        ...(user.isSuper && { super: true }),
        ...(user.isDisabled && { disabled: true }),
        ...(user.entries.length > 0 && { policies: policiesOf(user.entries) })
      } satisfies UserSpec
    }),
    quotas: await sectionOf(selected(limits), (_, spec) =>
      Object.keys(spec).length > 0 ? spec : null
    ),
    ...(owns.includes('*') && { defaultQuotas: quotaSpecOf(quotas?.defaults ?? {}) })
  }
}

/** Converts the entries concurrently, and omits those for which `specOf` returns null. */
async function sectionOf<T, Spec>(
  entries: readonly [string, T][],
  specOf: (name: string, value: T) => Promise<Spec | null> | Spec | null
): Promise<Record<string, Spec>> {
  const specs: [string, Spec][] = []
  await forEachConcurrently(entries, async ([name, value]) => {
    const spec = await specOf(name, value)
    if (spec !== null) specs.push([name, spec])
  })
  return Object.fromEntries(specs.sort(([a], [b]) => compareText(a, b)))
}

async function topicSpecOf(
  state: ClusterState,
  name: string,
  hosts: readonly GroupState[]
): Promise<TopicSpec | null> {
  const layout = await staticLayout(name, hosts)
  const local: SettingValues[] = []
  let hasAttributes = false
  for (const host of hosts) {
    const config = (await host.topics()).configs.get(name)!
    const { writeQueueNums, readQueueNums } = config
    const { queues, readQueues, ...values } = valuesBeyond(
      TOPIC_TABLE,
      config,
      TOPIC_TABLE.initial(name)
    )
    const readsMore = layout === null && readQueueNums > writeQueueNums
    local.push({
      queues: layout?.queues ?? writeQueueNums,
      ...(readsMore && { readQueues: readQueueNums }),
      ...values
    })
    hasAttributes ||= config.attributes.size > 0
  }
  // Dead letters can have a time to live.
  if (!isUserTopic(name) && !(name.startsWith(DLQ_PREFIX) && hasAttributes)) return null
  const isCommon = ([key, value]: [string, unknown]): boolean =>
    local.every(values => isDeepStrictEqual(values[key], value))
  const overrides = hosts
    .map(
      (host, at) => [host.name, Object.entries(local[at]!).filter(each => !isCommon(each))] as const
    )
    .filter(([, entries]) => entries.length > 0)
    .map(([host, entries]) => [host, Object.fromEntries(entries)])
  const writers = layout?.writers ?? hosts
  const namespaces = isUserTopic(name) ? await hosts[0]!.namespaces({ topic: name }) : []
  return {
    ...(layout !== null && { static: true }),
    ...Object.fromEntries(Object.entries(local[0]!).filter(isCommon)),
    ...(writers.length < state.groups.length && { brokerGroups: writers.map(host => host.name) }),
    ...(overrides.length > 0 && { overrides: Object.fromEntries(overrides) }),
    ...(namespaces.length > 0 && { namespaces })
  }
}

async function groupSpecOf(
  state: ClusterState,
  name: string,
  values: SettingValues,
  topics: ReadonlyMap<string, unknown>
): Promise<GroupSpec> {
  const first = state.groups[0]!
  // A mode outlives its topic.
  const modes = [...((await first.modes()).get(name) ?? [])]
    .filter(([topic]) => topics.has(topic))
    .sort(([a], [b]) => compareText(a, b))
    .map(([topic, { mode, shareQueues }]) => [
      topic,
      shareQueues === 0 ? { mode } : { mode, shareQueues }
    ])
  const forbidden = await forbiddenTopics(state, name)
  const namespaces = await first.namespaces({ consumerGroup: name })
  return {
    ...values,
    ...(modes.length > 0 && { consumeModes: Object.fromEntries(modes) }),
    ...(forbidden.length > 0 && { forbiddenTopics: forbidden }),
    ...(namespaces.length > 0 && { namespaces })
  }
}

export async function yamlText(content: object): Promise<string> {
  const comment =
    '# Apply this file with mqadmin apply. docs/reference/cluster-file.md describes it.'
  return `${comment}\n${(await loadYaml()).write(content)}`
}
