import type { AuthAcl, AuthUser } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { readSecret } from '../cli/input.ts'
import {
  integer,
  nameList,
  required,
  TARGET,
  type Target,
  type Values,
  value
} from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { listText, table } from '../text/format.ts'
import { confirm } from './confirmation.ts'
import { applyToEachGroup, successText } from './groupChange.ts'

/** Commands for the users and policies of RocketMQ 5.3. */

const USERS = table('%-16s  %-22s  %-22s  %-22s%n', '#UserName|#Password|#UserType|#UserStatus')
const ACLS = table(
  '%-16s  %-10s  %-22s  %-20s  %-24s  %-10s%n',
  '#Subject|#PolicyType|#Resource|#Actions|#SourceIp|#Decision'
)

const USERNAME = { username: required('u', 'name of the user') }
const PASSWORD_FILE = { passwordFile: value('f', 'file whose first line is the password') }
const SUBJECT = { subject: required('s', 'user to whom the policies apply, such as User:name') }

/** Returns null if neither option is specified. */
function passwordOf(
  { io }: CommandContext,
  { password, passwordFile }: Record<'password' | 'passwordFile', string | null>
): Promise<string | null> {
  if (password !== null && passwordFile !== null) throw new UsageError('specify -p or -f, not both')
  return readSecret(io, password, passwordFile)
}

export const createUser = command({
  name: 'createUser',
  description: 'Create a user',
  example: '-c RaftCluster -u shop -f ./password.txt',
  options: {
    ...TARGET,
    ...USERNAME,
    password: value('p', 'its password, also its secret key; - reads standard input'),
    ...PASSWORD_FILE,
    userType: value('t', 'Super or Normal (default Normal)')
  },
  async *run(context, options) {
    const password = await passwordOf(context, options)
    if (password === null) throw new UsageError('specify -p or -f')
    const user = { username: options.username, password, userType: options.userType ?? undefined }
    yield* applyToEachGroup(
      context,
      options,
      at => context.admin.auth.createUser(at, user),
      () => null
    )
  },
  text: successText('create user to')
})

export const updateUser = command({
  name: 'updateUser',
  description: 'Change a user',
  example: '-c RaftCluster -u shop -s disable',
  options: {
    ...TARGET,
    ...USERNAME,
    password: value('p', 'new password; - reads standard input'),
    ...PASSWORD_FILE,
    userType: value('t', 'Super or Normal'),
    userStatus: value('s', 'enable or disable'),
    keepOldSeconds: value(
      'k',
      'the replaced password stays valid for so many seconds; 0 ends it',
      integer
    )
  },
  async *run(context, options) {
    const password = (await passwordOf(context, options)) ?? undefined
    const [userType, userStatus] = [options.userType ?? undefined, options.userStatus ?? undefined]
    const keepOldSeconds = options.keepOldSeconds ?? undefined
    if ((password ?? userType ?? userStatus ?? keepOldSeconds) === undefined)
      throw new UsageError('specify -p, -f, -t, -s or -k')
    const user = { username: options.username, password, userType, userStatus }
    yield* applyToEachGroup(
      context,
      options,
      at => context.admin.auth.updateUser(at, user, { keepOldSeconds }),
      () => user
    )
  },
  text: successText('update user to')
})

export const deleteUser = command({
  name: 'deleteUser',
  description: 'Delete a user with its policies',
  example: '-c RaftCluster -u shop',
  options: { ...TARGET, ...USERNAME },
  async *run(context, { username, ...target }) {
    let isFound = false
    yield* applyToEachGroup(
      context,
      target,
      async address => {
        // An earlier run may have reached only some of the groups, and this one all of them.
        if (!isFound && (await context.admin.auth.user(address, username)) === null) return false
        isFound = true
        return await context.admin.auth.deleteUser(address, username)
      },
      () => ({ username })
    )
    if (!isFound) throw new CommandError(`there is no user ${username}`)
  },
  text: successText('delete user to')
})

export const renewMemberKey = command({
  name: 'renewMemberKey',
  description: 'Replace the key with which members authenticate forwarded requests',
  example: '-c RaftCluster',
  options: TARGET,
  run: (context, target) =>
    applyToEachGroup(
      context,
      target,
      at => context.admin.auth.renewMemberKey(at),
      () => ({ endsMemberKey: true, sources: [] })
    ),
  text: successText('renew member key to')
})

export const confirmRevocations = command({
  name: 'confirmRevocations',
  description: 'Check that all servers have applied the changes of users and policies',
  example: '-c RaftCluster',
  options: { ...TARGET, username: value('u', 'also ask the name servers about this account') },
  run(context, { username, ...target }) {
    const sources: string[] = []
    const revocation = () => ({ sources, username: username ?? undefined })
    return applyToEachGroup(context, target, async at => sources.push(at), revocation)
  },
  text: successText('confirm revocations at')
})

/**
 * Returns the first leader's response that is neither null nor empty, with its address. Reports
 * missing groups even if it stops before them.
 */
async function readFirst<T>(
  context: CommandContext,
  target: Target,
  read: (address: string) => Promise<T | null>
): Promise<{ found: T; address: string } | null> {
  if (target.brokerAddr === null) await context.groups(target.clusterName)
  const responses = atEach(context, context.targets(target), async function* (address) {
    const found = await read(address)
    if (Array.isArray(found) ? found.length > 0 : found !== null) yield { found: found!, address }
  })
  for await (const response of responses) return response
  return null
}

export const getUser = command({
  name: 'getUser',
  description: 'Show a user',
  example: '-c RaftCluster -u shop',
  options: { ...TARGET, ...USERNAME },
  async *run(context, { username, ...target }) {
    const first = await readFirst(context, target, at => context.admin.auth.user(at, username))
    if (first === null) throw new CommandError(`there is no user ${username}`)
    yield [userValue(first.address, first.found)]
  },
  text: usersText
})

export const listUser = command({
  name: 'listUser',
  description: 'Show the users',
  example: '-c RaftCluster',
  options: { ...TARGET, filter: value('f', 'only names that contain this') },
  async *run(context, { filter, ...target }) {
    const first = await readFirst(context, target, at => context.admin.auth.users(at, filter ?? ''))
    if (first !== null) yield first.found.map(user => userValue(first.address, user))
  },
  text: (users, { clusterName }) =>
    usersText(users) +
    (clusterName === null ? '' : `get user from ${users[0]!.brokerAddr} success.\n`)
})

function userValue(brokerAddr: string, user: AuthUser) {
  const { username, password, userType = null, userStatus = null } = user
  return { brokerAddr, username, password: password || null, userType, userStatus }
}

function usersText(users: readonly ReturnType<typeof userValue>[]): string {
  return USERS.of(users, user => [user.username, user.password, user.userType, user.userStatus])
}

export const copyUser = command({
  name: 'copyUser',
  description: 'Copy users from one broker group to another',
  example: '-f 127.0.0.1:30911 -t 10.0.1.11:10911',
  options: {
    fromBroker: required('f', 'broker to copy from, host:port'),
    toBroker: required('t', 'broker to copy to, host:port'),
    usernames: value('u', 'only these, separated by commas', nameList, [])
  },
  async *run(context, { fromBroker: from, toBroker: to, usernames }) {
    const { admin } = context
    for (const user of await admin.auth.users(from)) {
      const { username } = user
      if (usernames.length > 0 && !usernames.includes(username)) continue
      if ((await admin.auth.user(to, username)) === null) await admin.auth.createUser(to, user)
      else await admin.auth.updateUser(to, user)
      yield { username, from, to }
    }
    await confirm(context, new Map([[to, [to]]]), {})
  },
  text: ({ username, from, to }) => `copy user of ${username} from ${from} to ${to} success.\n`
})

const POLICY_OPTIONS = {
  ...TARGET,
  ...SUBJECT,
  resources: required('r', 'such as Topic:orders,Group:g*', nameList),
  actions: required('a', 'Pub, Sub, Create, Update, Delete, Get, List, Backup or All', nameList),
  decision: required('d', 'Allow or Deny'),
  sourceIp: value('i', `only from these addresses, such as 10.0.0.0/8; '' for any`, nameList)
}

/** Returns the name in a resource such as `Topic:Orders`. Unlike the type, its case matters. */
function nameOf(resource: string): string {
  return resource.slice(resource.indexOf(':') + 1)
}

function ruleText(rule: Record<'actions' | 'sourceIps' | 'decision', unknown>): string {
  return `${rule.actions} ${rule.sourceIps} ${rule.decision}`.toLowerCase()
}

/**
 * Stores the policy. It revokes nothing if it allows resources that had no entry. Without `-i`,
 * the entry of a resource keeps its addresses.
 */
function putPolicy(
  context: CommandContext,
  options: Values<typeof POLICY_OPTIONS>,
  method: 'createAcl' | 'updateAcl'
): AsyncGenerator<{ brokerAddr: string }> {
  const { subject, resources, actions, sourceIp, decision } = options
  let revokes = decision.toLowerCase() !== 'allow'
  let isStored = false
  const put = async (address: string): Promise<void> => {
    const present = await context.admin.auth.acl(address, subject).then(
      acl => (acl === null ? [] : entriesOf(acl)),
      (error: unknown) => {
        // An operator may lack the permission to read it.
        if (sourceIp === null && method === 'updateAcl')
          throw new CommandError(
            `${reasonOf(error)}. To set the addresses instead of reading them, pass -i`
          )
        revokes = true
        return []
      }
    )
    const entries = resources.map(resource => {
      const replaced = present.filter(old => old.resource.toLowerCase() === resource.toLowerCase())
      const kept = replaced.find(old => nameOf(old.resource) === nameOf(resource))
      const entry = { resource, actions, sourceIps: sourceIp ?? kept?.sourceIps ?? [], decision }
      // The new entry can reach a later group before this command does.
      revokes ||= replaced.some(old => !isStored || ruleText(old) !== ruleText(entry))
      return entry
    })
    await context.admin.auth[method](address, subject, { policies: [{ entries }] })
    isStored = true
  }
  return applyToEachGroup(context, options, put, () => (revokes ? {} : null))
}

export const createAcl = command({
  name: 'createAcl',
  description: 'Create an access policy for a user',
  example: '-c RaftCluster -s User:shop -r Topic:Orders -a Pub -d Allow',
  options: POLICY_OPTIONS,
  run: (context, options) => putPolicy(context, options, 'createAcl'),
  text: successText('create acl to')
})

export const updateAcl = command({
  name: 'updateAcl',
  description: 'Change an access policy of a user',
  example: '-c RaftCluster -s User:shop -r Topic:Orders -a Pub,Sub -d Allow',
  options: POLICY_OPTIONS,
  run: (context, options) => putPolicy(context, options, 'updateAcl'),
  text: successText('update acl to')
})

export const deleteAcl = command({
  name: 'deleteAcl',
  description: 'Delete the access policies of a user',
  example: '-c RaftCluster -s User:shop -r Topic:Orders',
  options: { ...TARGET, ...SUBJECT, resources: value('r', 'only for this resource') },
  run: (context, { subject, resources, ...target }) =>
    applyToEachGroup(context, target, at =>
      context.admin.auth.deleteAcl(at, subject, resources ?? undefined)
    ),
  text: successText('delete acl to')
})

export const getAcl = command({
  name: 'getAcl',
  description: 'Show the access policies of a user',
  example: '-c RaftCluster -s User:shop',
  options: { ...TARGET, ...SUBJECT },
  async *run(context, { subject, ...target }) {
    const first = await readFirst(context, target, at => context.admin.auth.acl(at, subject))
    if (first === null) throw new CommandError(`${subject} has no policies`)
    yield entriesOf(first.found)
  },
  text: aclsText
})

export const listAcl = command({
  name: 'listAcl',
  description: 'Show access policies',
  example: '-c RaftCluster',
  options: {
    ...TARGET,
    subject: value('s', 'only names that contain this'),
    resource: value('r', 'only resources whose names contain this')
  },
  async *run(context, { subject, resource, ...target }) {
    const first = await readFirst(context, target, at =>
      context.admin.auth.acls(at, subject ?? '', resource ?? '')
    )
    if (first !== null) yield first.found.flatMap(entriesOf)
  },
  text: aclsText
})

function entriesOf({ subject, policies }: AuthAcl) {
  return policies.flatMap(({ policyType = null, entries }) =>
    entries.map(entry => ({ subject: subject ?? null, policyType, ...entry }))
  )
}

function aclsText(entries: ReturnType<typeof entriesOf>): string {
  return ACLS.of(entries, ({ subject, policyType, resource, actions, sourceIps, decision }) => {
    const from = sourceIps.length === 0 ? 'null' : listText(sourceIps)
    return [subject, policyType, resource, listText(actions), from, decision]
  })
}

export const copyAcl = command({
  name: 'copyAcl',
  description: 'Copy access policies from one broker group to another',
  example: '-f 127.0.0.1:30911 -t 10.0.1.11:10911',
  options: {
    fromBroker: required('f', 'broker to copy from, host:port'),
    toBroker: required('t', 'broker to copy to, host:port'),
    subjects: value('s', 'only of these subjects, separated by commas', nameList, [])
  },
  async *run(context, { fromBroker: from, toBroker: to, subjects }) {
    const { admin } = context
    for (const acl of await admin.auth.acls(from)) {
      const { subject = '' } = acl
      if (subjects.length > 0 && !subjects.includes(subject)) continue
      await admin.auth.updateAcl(to, subject, acl)
      yield { subject, from, to }
    }
    await confirm(context, new Map([[to, [to]]]), {})
  },
  text: ({ subject, from, to }) => `copy acl of ${subject} from ${from} to ${to} success.\n`
})
