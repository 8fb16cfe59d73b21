import { z } from 'zod'
import { authCommands, listCommands } from '../../admin/index.ts'
import {
  fileEncodingProblem,
  jsonSyntaxProblem,
  SubscriptionGroupConfig,
  TopicConfig
} from '../../protocol/index.ts'
import {
  action,
  type CommandLine,
  commandLine,
  FileArg,
  labelled,
  locationField,
  locationOptions,
  Secret
} from '../action.ts'
import type { Text, Translate } from '../texts/texts.ts'
import { type Content, contentOf, readFile } from './transfer.ts'

const FILE_MAX = 16 * 1024 * 1024
/** Maximum number of topics or groups that a broker accepts in one request. */
const LIST_MAX = 1_000
/** Maximum number of names per kind that the confirmation lists. */
const NAMED_MAX = 10

function contentIn(text: string): Content | null {
  try {
    return readFile(text)
  } catch {
    return null
  }
}

export const importFile = action({
  name: 'importFile',
  title: 'Import',
  fields: z.object({
    place: locationField,
    file: labelled(
      z
        .string()
        .max(FILE_MAX)
        .superRefine((text, context) => {
          const message = fileEncodingProblem(text) ?? jsonSyntaxProblem(text)
          if (message !== null) context.addIssue({ code: 'custom', message })
        })
        .refine(text => contentIn(text) !== null, 'is not an export of this console or of mqadmin'),
      'File'
    ).meta({ input: 'file' })
  }),
  effect: async ({ place, file }, { source, translate }) => {
    const { topics, groups, users, acls } = readFile(file)
    const present = await contentOf(source, place)
    const known = new Set(present.users.map(({ username }) => username))
    const without = users.filter(user => !user.password && !known.has(user.username))
    return [
      ...counted(translate, 'Topics', topics, present.topics, each => each.topicName),
      ...counted(translate, 'Consumer groups', groups, present.groups, each => each.groupName),
      ...counted(translate, 'Users', users, present.users, each => each.username),
      ...(acls.length === 0 ? [] : [translate('Policies of {0} users are added.', acls.length)]),
      ...(without.length === 0
        ? []
        : [translate('{0} users have no password in the file and are left out.', without.length)])
    ]
  },
  commands: async ({ place, file }, source) => {
    const { topics, groups, users, acls } = readFile(file)
    const at = await locationOptions(source, place)
    const known = new Set((await contentOf(source, place)).users.map(({ username }) => username))
    const lines: CommandLine[] = []
    for (const [i, part] of partsOf(topics).entries()) {
      const filename = new FileArg(`topics-${i}.json`, topicList(part))
      lines.push(commandLine(listCommands.updateTopicList, { ...at, filename }))
    }
    for (const [i, part] of partsOf(groups).entries()) {
      const list = `[${part.map(group => SubscriptionGroupConfig.write(group)).join(',\n')}]`
      const filename = new FileArg(`groups-${i}.json`, list)
      lines.push(commandLine(listCommands.updateSubGroupList, { ...at, filename }))
    }
    const { createUser, updateUser, updateAcl } = authCommands
    for (const { username, password, userType = 'Normal', userStatus = 'enable' } of users) {
      const isKnown = known.has(username)
      if (!password && !isKnown) continue
      const user = {
        ...at,
        username,
        password: password ? new Secret(password) : undefined,
        userType
      }
      if (!isKnown) lines.push(commandLine(createUser, user))
      if (isKnown || userStatus === 'disable')
        lines.push(commandLine(updateUser, { ...user, userStatus }))
    }
    for (const { subject = '', policies } of acls)
      for (const entry of policies.flatMap(({ entries }) => entries)) {
        const { resource: resources, decision } = entry
        const actions = entry.actions.join(',')
        const sourceIp = entry.sourceIps.join(',') || undefined
        lines.push(
          commandLine(updateAcl, { ...at, subject, resources, actions, decision, sourceIp })
        )
      }
    return lines
  },
  next: () => '/transfer'
})

function partsOf<T>(rows: readonly T[]): T[][] {
  const parts: T[][] = []
  for (let at = 0; at < rows.length; at += LIST_MAX) parts.push(rows.slice(at, at + LIST_MAX))
  return parts
}

function topicList(topics: readonly TopicConfig[]): string {
  const lines = topics.map(topic =>
    // Brokers expect attributes as changes.
    TopicConfig.write({
      ...topic,
      attributes: new Map([...topic.attributes].map(([name, value]) => [`+${name}`, value]))
    })
  )
  return `[${lines.join(',\n')}]`
}

/** Describes how many objects are created and how many are changed, listing some names. */
function counted<T>(
  translate: Translate,
  kind: Text,
  objects: readonly T[],
  present: readonly T[],
  nameOf: (object: T) => string
): string[] {
  if (objects.length === 0) return []
  const known = new Set(present.map(nameOf))
  const fresh = objects.map(nameOf).filter(name => !known.has(name))
  const list = fresh.length === 0 ? '' : `: ${fresh.slice(0, NAMED_MAX).join(', ')}`
  return [
    translate(
      '{0}: creates {1}, overwrites {2}',
      translate(kind),
      fresh.length,
      objects.length - fresh.length
    ) + list
  ]
}
