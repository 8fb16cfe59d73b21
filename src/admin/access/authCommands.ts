import type { AuthAcl, AuthUser } from '../../client/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  required,
  UsageError,
  value
} from '../cli/command.ts'
import { readSecret } from '../cli/input.ts'
import { applyToEachGroup } from './groupChange.ts'

/** Commands for the users and policies of RocketMQ 5.3. */

const USER_LINE = '%-16s  %-22s  %-22s  %-22s%n'
const ACL_LINE = '%-16s  %-10s  %-22s  %-20s  %-24s  %-10s%n'

const USERNAME = required('u', 'username', 'name of the user')
const PASSWORD_FILE = value('f', 'passwordFile', 'file whose first line is the password')
const SUBJECT = required('s', 'subject', 'user to whom the policies apply, such as User:name')

/** Creates a command that applies a change on all members and reports each of them. */
function changeCommand(
  command: Pick<Command, 'name' | 'description' | 'options'>,
  done: string,
  change: (context: CommandContext, address: string, password: string | null) => Promise<void>
): Command {
  return {
    ...command,
    oneOf: ['b', 'c'],
    options: [...BROKER_OR_CLUSTER, ...command.options],
    async run(context) {
      const { args, io } = context
      const hasPassword = command.options.includes(PASSWORD_FILE)
      if (hasPassword && args.get('p') !== null && args.get('f') !== null)
        throw new UsageError('specify -p or -f, not both')
      const password = hasPassword ? await readSecret(io, args.get('p'), args.get('f')) : null
      const reached = await applyToEachGroup(context, address => change(context, address, password))
      for (const address of reached) context.print(`${done} to %s success.%n`, address)
    }
  }
}

export const createUser = changeCommand(
  {
    name: 'createUser',
    description: 'Create a user',
    options: [
      USERNAME,
      value('p', 'password', 'its password, also its secret key; - reads standard input'),
      PASSWORD_FILE,
      value('t', 'userType', 'Super or Normal (default Normal)')
    ]
  },
  'create user',
  ({ args, admin }, address, password) => {
    if (password === null) throw new UsageError('specify -p or -f')
    const userType = args.get('t') ?? undefined
    return admin.auth.createUser(address, { username: args.required('u'), password, userType })
  }
)

export const updateUser = changeCommand(
  {
    name: 'updateUser',
    description: 'Change a user',
    options: [
      USERNAME,
      value('p', 'password', 'new password; - reads standard input'),
      PASSWORD_FILE,
      value('t', 'userType', 'Super or Normal'),
      value('s', 'userStatus', 'enable or disable'),
      value(
        'k',
        'keepOldSeconds',
        'the replaced password stays valid for so many seconds; 0 ends it'
      )
    ]
  },
  'update user',
  ({ args, admin }, address, newPassword) => {
    const password = newPassword ?? undefined
    const [userType, userStatus] = ['t', 's'].map(name => args.get(name) ?? undefined)
    const keepOldSeconds = args.has('k') ? args.integer('k', 0) : undefined
    if ((password ?? userType ?? userStatus ?? keepOldSeconds) === undefined)
      throw new UsageError('specify -p, -f, -t, -s or -k')
    const username = args.required('u')
    return admin.auth.updateUser(
      address,
      { username, password, userType, userStatus },
      { keepOldSeconds }
    )
  }
)

export const deleteUser = changeCommand(
  { name: 'deleteUser', description: 'Delete a user with its policies', options: [USERNAME] },
  'delete user',
  async ({ args, admin }, address) => {
    const username = args.required('u')
    if ((await admin.auth.user(address, username)) === null)
      throw new CommandError(`there is no user ${username}`)
    await admin.auth.deleteUser(address, username)
  }
)

export const renewMemberKey = changeCommand(
  {
    name: 'renewMemberKey',
    description: 'Replace the key with which members authenticate forwarded requests',
    options: []
  },
  'renew member key',
  ({ admin }, address) => admin.auth.renewMemberKey(address)
)

export const getUser: Command = {
  name: 'getUser',
  description: 'Show a user',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, USERNAME],
  async run(context) {
    const { args, admin } = context
    const username = args.required('u')
    for await (const address of context.targets()) {
      const user = await admin.auth.user(address, username)
      if (user === null) continue
      printUsers(context, [user])
      return
    }
    throw new CommandError(`there is no user ${username}`)
  }
}

export const listUser: Command = {
  name: 'listUser',
  description: 'Show the users',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, value('f', 'filter', 'only names that contain this')],
  async run(context) {
    const { args, admin } = context
    for await (const address of context.targets()) {
      const users = await admin.auth.users(address, args.get('f') ?? '')
      if (users.length === 0) continue
      printUsers(context, users)
      if (args.has('c')) context.print('get user from %s success.%n', address)
      return
    }
  }
}

function printUsers(context: CommandContext, users: readonly AuthUser[]): void {
  context.print(USER_LINE, '#UserName', '#Password', '#UserType', '#UserStatus')
  for (const { username, password = '', userType = '', userStatus = '' } of users)
    context.print(USER_LINE, username, password, userType, userStatus)
}

export const copyUser: Command = {
  name: 'copyUser',
  description: 'Copy users from one broker group to another',
  options: [
    required('f', 'fromBroker', 'broker to copy from, host:port'),
    required('t', 'toBroker', 'broker to copy to, host:port'),
    value('u', 'usernames', 'only these, separated by commas')
  ],
  async run(context) {
    const { args, admin } = context
    const [from, to] = [args.required('f'), args.required('t')]
    const requested = list(context, 'u')
    for (const user of await admin.auth.users(from)) {
      const { username } = user
      if (requested.length > 0 && !requested.includes(username)) continue
      if ((await admin.auth.user(to, username)) === null) await admin.auth.createUser(to, user)
      else await admin.auth.updateUser(to, user)
      context.print('copy user of %s from %s to %s success.%n', username, from, to)
    }
  }
}

const POLICY_OPTIONS = [
  SUBJECT,
  required('r', 'resources', 'such as Topic:orders,Group:g*'),
  required('a', 'actions', 'Pub, Sub, Create, Update, Delete, Get, List, Backup or All'),
  required('d', 'decision', 'Allow or Deny'),
  value('i', 'sourceIp', 'only from these addresses, such as 10.0.0.0/8')
]

/** Returns the policy that the options describe. */
function policyOf(context: CommandContext): AuthAcl {
  const [actions, sourceIps] = [list(context, 'a'), list(context, 'i')]
  const decision = context.args.required('d')
  const entries = list(context, 'r').map(resource => ({ resource, actions, sourceIps, decision }))
  return { policies: [{ entries }] }
}

export const createAcl = changeCommand(
  { name: 'createAcl', description: 'Create an access policy for a user', options: POLICY_OPTIONS },
  'create acl',
  (context, address) =>
    context.admin.auth.createAcl(address, context.args.required('s'), policyOf(context))
)

export const updateAcl = changeCommand(
  { name: 'updateAcl', description: 'Change an access policy of a user', options: POLICY_OPTIONS },
  'update acl',
  (context, address) =>
    context.admin.auth.updateAcl(address, context.args.required('s'), policyOf(context))
)

export const deleteAcl = changeCommand(
  {
    name: 'deleteAcl',
    description: 'Delete the access policies of a user',
    options: [SUBJECT, value('r', 'resources', 'only for this resource')]
  },
  'delete acl',
  ({ args, admin }, address) =>
    admin.auth.deleteAcl(address, args.required('s'), args.get('r') ?? undefined)
)

export const getAcl: Command = {
  name: 'getAcl',
  description: 'Show the access policies of a user',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, SUBJECT],
  async run(context) {
    const subject = context.args.required('s')
    for await (const address of context.targets()) {
      const acl = await context.admin.auth.acl(address, subject)
      if (acl === null) continue
      printAcls(context, [acl])
      return
    }
    throw new CommandError(`${subject} has no policies`)
  }
}

export const listAcl: Command = {
  name: 'listAcl',
  description: 'Show access policies',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    value('s', 'subject', 'only names that contain this'),
    value('r', 'resource', 'only resources whose names contain this')
  ],
  async run(context) {
    const { args, admin } = context
    for await (const address of context.targets()) {
      const acls = await admin.auth.acls(address, args.get('s') ?? '', args.get('r') ?? '')
      if (acls.length === 0) continue
      printAcls(context, acls)
      return
    }
  }
}

function printAcls(context: CommandContext, acls: readonly AuthAcl[]): void {
  const titles = ['#Subject', '#PolicyType', '#Resource', '#Actions', '#SourceIp', '#Decision']
  context.print(ACL_LINE, ...titles)
  const javaList = (items: readonly string[]): string => `[${items.join(', ')}]`
  for (const { subject = '', policies } of acls)
    for (const { policyType = '', entries } of policies)
      for (const { resource, actions, sourceIps, decision } of entries) {
        const from = sourceIps.length === 0 ? 'null' : javaList(sourceIps)
        context.print(ACL_LINE, subject, policyType, resource, javaList(actions), from, decision)
      }
}

export const copyAcl: Command = {
  name: 'copyAcl',
  description: 'Copy access policies from one broker group to another',
  options: [
    required('f', 'fromBroker', 'broker to copy from, host:port'),
    required('t', 'toBroker', 'broker to copy to, host:port'),
    value('s', 'subjects', 'only of these subjects, separated by commas')
  ],
  async run(context) {
    const { args, admin } = context
    const [from, to] = [args.required('f'), args.required('t')]
    const requested = list(context, 's')
    for (const acl of await admin.auth.acls(from)) {
      const { subject = '' } = acl
      if (requested.length > 0 && !requested.includes(subject)) continue
      await admin.auth.updateAcl(to, subject, acl)
      context.print('copy acl of %s from %s to %s success.%n', subject, from, to)
    }
  }
}

/** Splits an option's value at commas. */
function list({ args }: CommandContext, short: string): string[] {
  const words = (args.get(short) ?? '').split(',').map(word => word.trim())
  return words.filter(word => word !== '')
}
