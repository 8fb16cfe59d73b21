import { z } from 'zod'
import type { AuthAcl, AuthUser } from '../../client/index.ts'
import {
  AclInfo,
  isSystemGroup,
  measureJson,
  SubscriptionGroupConfig,
  TopicConfig,
  UserInfo
} from '../../protocol/index.ts'
import { isIn } from '../action.ts'
import type { ClusterSource } from '../source.ts'
import { isUserTopic, ownTopics } from '../topics/kinds.ts'

/** Topics, consumer groups, users and policies of a cluster. */
export interface Content {
  readonly topics: readonly TopicConfig[]
  readonly groups: readonly SubscriptionGroupConfig[]
  readonly users: readonly AuthUser[]
  readonly acls: readonly AuthAcl[]
}

/**
 * Reads the content of a cluster, or of one of its broker groups as `cluster/broker`. Numbers of
 * queues are those of one broker group.
 */
export async function contentOf(
  source: ClusterSource,
  location: string,
  withPasswords = false
): Promise<Content> {
  const { auth } = source.admin
  const topics = new Map<string, TopicConfig>()
  const groups = new Map<string, SubscriptionGroupConfig>()
  const users = new Map<string, AuthUser>()
  const acls = new Map<string, AuthAcl>()
  const own = ownTopics(await source.clusters())
  for (const { cluster, broker, address } of await source.locations()) {
    if (!isIn(location, cluster, broker)) continue
    for (const [name, topic] of await source.topics(address))
      if (isUserTopic(topic, own)) topics.set(name, topic)
    for (const [name, group] of await source.groups(address))
      if (!isSystemGroup(name)) groups.set(name, group)
    for (const user of await auth.users(address, '', withPasswords)) users.set(user.username, user)
    for (const acl of await auth.acls(address)) acls.set(acl.subject ?? '', acl)
  }
  return {
    topics: [...topics.values()],
    groups: [...groups.values()],
    users: [...users.values()],
    acls: [...acls.values()]
  }
}

/**
 * Formats the file: that of `mqadmin exportMetadata`, with users and policies. Passwords are left
 * out unless `hasPasswords`.
 */
export function fileOf(content: Content, hasPasswords: boolean): string {
  const json = (text: string | undefined): unknown => JSON.parse(text ?? 'null')
  const table = <T>(
    rows: readonly T[],
    name: (row: T) => string,
    write: (row: T) => string | undefined
  ) => Object.fromEntries(rows.map(row => [name(row), json(write(row))]))
  const users = content.users.map(({ password, ...user }) =>
    hasPasswords ? { ...user, password } : user
  )
  return JSON.stringify(
    {
      topicConfigTable: table(content.topics, ({ topicName }) => topicName, TopicConfig.write),
      subscriptionGroupTable: table(
        content.groups,
        ({ groupName }) => groupName,
        SubscriptionGroupConfig.write
      ),
      users: users.map(user => json(UserInfo.write(user))),
      acls: content.acls.map(acl => json(AclInfo.write(acl)))
    },
    null,
    2
  )
}

const shape = z.object({
  topicConfigTable: z.record(z.string(), z.json()).default({}),
  subscriptionGroupTable: z.record(z.string(), z.json()).default({}),
  users: z.array(z.json()).default([]),
  acls: z.array(z.json()).default([])
})

/** Parses a file of `fileOf` or `mqadmin exportMetadata`. Throws if it is malformed. */
export function readFile(text: string): Content {
  measureJson(text)
  const { topicConfigTable, subscriptionGroupTable, users, acls } = shape.parse(JSON.parse(text))
  const decode = <T>(form: { decode: (body: string) => T }, value: unknown): T =>
    form.decode(JSON.stringify(value))
  return {
    topics: Object.values(topicConfigTable).map(value => decode(TopicConfig, value)),
    groups: Object.values(subscriptionGroupTable).map(value =>
      decode(SubscriptionGroupConfig, value)
    ),
    users: users.map(value => decode(UserInfo, value)),
    acls: acls.map(value => decode(AclInfo, value))
  }
}

/** Formats the file with passwords. Rejects if the audit log cannot record that first. */
export async function fileWithPasswords(
  source: ClusterSource,
  location: string,
  user: string
): Promise<string> {
  const content = await contentOf(source, location, true)
  await source.audit.write({
    atMs: source.clock.wallMs(),
    user,
    action: 'exportPasswords',
    effect: [`The passwords of ${content.users.length} users are exported.`],
    commands: [],
    outcome: 'done'
  })
  return fileOf(content, true)
}
