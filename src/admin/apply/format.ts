/** The syntax of a cluster file. One declaration validates it, and yields its JSON Schema. */
import { z } from 'zod'
import { policyProblem } from '../../client/parts.ts'
import { ACTIONS, QUOTA_KINDS, type QuotaKind, RESOURCE_TYPES } from '../../protocol/index.ts'
import { parseLimit } from '../text/quotaText.ts'
import { DEFAULT, GROUP_TABLE, type SettingsTable, TOPIC_TABLE, topicName } from './settings.ts'

/** The value of `brokerGroups` for all broker groups of the cluster. */
export const ALL = 'all'
export const POLICY_ACTIONS = ['All', ...ACTIONS] as const
const NAMESPACES_MAX = 64

function shapeOf<C>({ settings }: SettingsTable<C>): Record<never, z.ZodType> {
  return Object.fromEntries(
    Object.entries(settings).map(([key, { schema, about, isName }]) => [
      key,
      (isName === true ? schema : z.union([schema, z.literal(DEFAULT)])).optional().describe(about)
    ])
  )
}

/** Declares a map by name. YAML reads a name without settings, and an empty section, as null. */
function mapOf<T extends z.ZodType>(name: z.ZodString, value: T, about: string) {
  return z.record(name, value.nullable()).nullable().optional().describe(about)
}

const groupName = z
  .string()
  .regex(/^[%|\w-]{1,255}$/, 'a group name has 1 to 255 letters, digits, or the characters %|_-')
const userName = z.string().regex(/^\S(.*\S)?$/, 'a name neither begins nor ends with a space')

const namespaces = z
  .array(z.string().regex(/^[^,\s]([^,\n]{0,253}[^,\s])?$/, 'this is not the name of a namespace'))
  .max(NAMESPACES_MAX)
  .optional()
  .describe('The namespaces that may use it. With an empty list, the next one that does claims it.')

const topicSchema = z.strictObject({
  ...shapeOf(TOPIC_TABLE),
  static: z
    .boolean()
    .optional()
    .describe('Whether it is a static topic. It cannot change after the creation.'),
  brokerGroups: z
    .union([z.array(z.string()).min(1), z.literal(ALL)])
    .optional()
    .describe('The broker groups that have it. A new topic is created in all by default.'),
  overrides: mapOf(
    z.string(),
    z.strictObject(shapeOf(TOPIC_TABLE)),
    'The settings that differ in one broker group, by its name.'
  ),
  namespaces
})

const groupSchema = z.strictObject({
  ...shapeOf(GROUP_TABLE),
  consumeModes: z
    .record(
      topicName,
      z.strictObject({ mode: z.enum(['PULL', 'POP']), shareQueues: z.int().optional() })
    )
    .optional()
    .describe(
      'How its 5.x clients read each topic, as `setConsumeMode` sets it: `mode`, and for POP `shareQueues`. Topics that it omits keep their mode.'
    ),
  forbiddenTopics: z.array(topicName).optional().describe('The topics that it may not read.'),
  namespaces
})

const policySchema = z.strictObject({
  resources: z
    .array(
      z
        .string()
        .regex(
          new RegExp(`^(\\*|(${RESOURCE_TYPES.join('|')}):[^\\s,]+)$`),
          'write one resource, such as Topic:Orders, Group:shop-*, Cluster:* or "*"'
        )
    )
    .min(1)
    .describe('Resources such as `Topic:Orders`. A `*` at the end matches any rest of a name.'),
  actions: z.array(z.enum(POLICY_ACTIONS)).min(1).describe('The actions that it decides.'),
  decision: z.enum(['Allow', 'Deny']).optional().describe('The decision; by default `Allow`.'),
  sourceIps: z
    .array(
      z
        .string()
        .refine(
          range => policyProblem({ sourceIps: [range] }) === null,
          'write an address, or a range such as 10.0.0.0/8'
        )
    )
    .optional()
    .describe('The addresses or ranges to which it applies; by default all.'),
  type: z
    .enum(['Custom', 'Default'])
    .optional()
    .describe('A `Default` policy applies only if no `Custom` one matches. By default `Custom`.')
})

const userSchema = z.strictObject({
  passwordFile: z
    .string()
    .min(1)
    .optional()
    .describe(
      'The file whose first line is the password, relative to the cluster file. A new user needs one.'
    ),
  password: z
    .string()
    .regex(/\S/, 'a password cannot be blank')
    .optional()
    .describe('The password itself. It is accepted only from standard input, and by the console.'),
  super: z.boolean().optional().describe('Whether it may do everything; by default `false`.'),
  disabled: z.boolean().optional().describe('Whether it is rejected; by default `false`.'),
  policies: z
    .array(policySchema)
    .nullable()
    .optional()
    .describe('All its policies. Those that the list omits are revoked.')
})

const QUOTA_TEXTS: Readonly<Record<QuotaKind, string>> = {
  sendBytesPerSecond: 'Bytes per second that it sends, such as `10M`.',
  sendMessagesPerSecond: 'Messages per second that it sends.',
  readBytesPerSecond: 'Bytes per second that it reads from one broker.',
  storedBytes: 'Bytes that it keeps in the log, such as `50G`.',
  connections: 'Connections to one broker or gateway.',
  topics: 'Topics that it owns.',
  groups: 'Consumer groups that it owns.'
}

const quotasSchema = z.strictObject(
  Object.fromEntries(
    QUOTA_KINDS.map(kind => [
      kind,
      z
        .union([z.int(), z.string()])
        .superRefine((value, context) => {
          const limit = parseLimit(kind, String(value))
          if (typeof limit === 'string') context.addIssue({ code: 'custom', message: limit })
        })
        .optional()
        .describe(QUOTA_TEXTS[kind])
    ])
  )
)

export const fileSchema = z
  .strictObject({
    $schema: z.string().optional().describe('The location of the JSON Schema, for editors.'),
    owns: z
      .array(z.string().regex(/^([^*]+\*?|\*)$/, 'write a name, or a prefix that ends with *'))
      .optional()
      .describe(
        'The names and prefixes, such as `shop-*`, that belong to this file. It may declare no others, and `--prune` deletes no others.'
      ),
    exact: z
      .boolean()
      .optional()
      .describe('Whether the settings that the file omits return to their defaults.'),
    topics: mapOf(topicName, topicSchema, 'The topics, by name.'),
    consumerGroups: mapOf(groupName, groupSchema, 'The consumer groups, by name.'),
    users: mapOf(userName, userSchema, 'The users with their policies, by name.'),
    quotas: mapOf(
      userName,
      quotasSchema,
      'All quotas of a user or a 4.x account, by its name. Those that an entry omits are removed.'
    ),
    defaultQuotas: quotasSchema
      .nullable()
      .optional()
      .describe('All quotas of the accounts that have none of their own.')
  })
  .meta({ title: 'LedgerMQ cluster file', description: 'The input of mqadmin apply.' })

export type FileContent = z.output<typeof fileSchema>
export type TopicSpec = z.output<typeof topicSchema>
export type GroupSpec = z.output<typeof groupSchema>
export type UserSpec = z.output<typeof userSchema>
export type PolicySpec = z.output<typeof policySchema>
export type QuotaSpec = z.output<typeof quotasSchema>

/** A valid file, and how its format is to be read. */
export interface ClusterFile extends FileContent {
  /** `rocketmqList`: as for `updateTopicList`. `rocketmqSums`: queues are sums over the groups. */
  readonly origin: 'native' | 'rocketmqList' | 'rocketmqTables' | 'rocketmqSums'
}

export function jsonSchema(): z.core.JSONSchema.BaseSchema {
  return z.toJSONSchema(fileSchema, { target: 'draft-7', io: 'input' })
}

/** Returns the entries of a section. A name without settings has an empty object. */
export function entriesOf<T>(section: Record<string, T | null> | null | undefined): [string, T][] {
  return Object.entries(section ?? {}).map(([name, spec]) => [name, spec ?? ({} as T)])
}

/** Returns whether one of the patterns matches. Topics of a consumer group go by its name. */
export function isOwned(patterns: readonly string[], name: string): boolean {
  const names = [name, name.replace(/^%(DLQ|RETRY)%/, '')]
  return patterns.some(pattern =>
    pattern.endsWith('*')
      ? names.some(each => each.startsWith(pattern.slice(0, -1)))
      : names.includes(pattern)
  )
}
