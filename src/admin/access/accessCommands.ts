import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  required,
  value
} from '../cli/command.ts'
import { timeText } from '../text/format.ts'
import { applyToEachGroup } from './groupChange.ts'

/** Commands for accounts of brokers with aclEnable=true. */

const VERSION_LINE = '%-16s  %-22s  %-22s  %-20s  %-22s  %-22s%n'

import { readSecret } from '../cli/input.ts'

export const updateAclConfig: Command = {
  name: 'updateAclConfig',
  description: 'Create or change an access control account',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('a', 'accessKey', 'name of the account, more than 6 characters'),
    required('s', 'secretKey', 'its secret key, more than 6 characters; - reads standard input'),
    value(
      'w',
      'whiteRemoteAddress',
      'addresses from which it needs neither signature nor permission'
    ),
    value('i', 'defaultTopicPerm', 'default topic permission: DENY, PUB, SUB or PUB|SUB'),
    value('u', 'defaultGroupPerm', 'default group permission, likewise'),
    value('t', 'topicPerms', 'topic permissions, such as topicA=DENY,topicD=SUB'),
    value('g', 'groupPerms', 'group permissions, likewise'),
    value('m', 'admin', 'true or false (default false)'),
    value(
      'k',
      'keepOldSeconds',
      'the replaced secret key stays valid for so many seconds; 0 ends it'
    )
  ],
  async run(context) {
    const { args } = context
    const account = {
      accessKey: args.required('a'),
      secretKey: (await readSecret(context.io, args.required('s')))!,
      whiteRemoteAddress: args.get('w'),
      admin: args.boolean('m', false),
      defaultTopicPerm: args.get('i'),
      defaultGroupPerm: args.get('u'),
      topicPerms: args.get('t')?.split(',') ?? null,
      groupPerms: args.get('g')?.split(',') ?? null
    }
    const keepOldSeconds = args.has('k') ? args.integer('k', 0) : undefined
    const { access } = context.admin
    const reached = await applyToEachGroup(context, address =>
      access.putAccount(address, { ...account, keepOldSeconds })
    )
    for (const address of reached)
      context.print('create or update plain access config to %s success.%n', address)
    context.write(`${accountText(account)}\n`)
  }
}

type AccountText = Readonly<Record<string, string | boolean | readonly string[] | null>>

/** Formats an account as 5.2 does, without the secret key. */
function accountText({ secretKey: _, ...shown }: AccountText): string {
  const fields = Object.entries(shown).map(([name, field]) => {
    if (Array.isArray(field)) return `${name}=[${field.join(', ')}]`
    return typeof field === 'string' ? `${name}='${field}'` : `${name}=${field}`
  })
  return `PlainAccessConfig{${fields.join(', ')}}`
}

export const deleteAclConfig: Command = {
  name: 'deleteAclConfig',
  alias: 'deleteAccessConfig',
  description: 'Delete an access control account',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, required('a', 'accessKey', 'name of the account')],
  async run(context) {
    const accessKey = context.args.required('a')
    const { access } = context.admin
    const reached = await applyToEachGroup(context, address =>
      access.deleteAccount(address, accessKey)
    )
    for (const address of reached)
      context.print('delete plain access config account from %s success.%n', address)
    context.print("account's accesskey is:%s%n", accessKey)
  }
}

export const clusterAclConfigVersion: Command = {
  name: 'clusterAclConfigVersion',
  description: 'Show the versions of the access control files',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    const { args, admin } = context
    const broker = args.get('b')
    if (broker !== null) {
      await printVersions(context, broker)
      context.print("get broker's plain access config version success.%n")
      return
    }
    context.head(
      VERSION_LINE,
      '#Cluster Name',
      '#Broker Name',
      '#Broker Addr',
      '#AclFilePath',
      '#AclConfigVersionNum',
      '#AclLastUpdateTime'
    )
    for (const address of await admin.addresses(args.required('c')))
      await printVersions(context, address)
    context.print("get cluster's plain access config version success.%n")
  }
}

async function printVersions(context: CommandContext, address: string): Promise<void> {
  const { clusterName, brokerName, brokerAddress, files } =
    await context.admin.access.versions(address)
  for (const [path, { counter, timestamp }] of files)
    context.print(
      VERSION_LINE,
      clusterName,
      brokerName,
      brokerAddress,
      path,
      counter,
      timeText(timestamp)
    )
}

export const updateGlobalWhiteAddr: Command = {
  name: 'updateGlobalWhiteAddr',
  description: 'Set the addresses from which clients need no account',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('g', 'globalWhiteRemoteAddresses', 'addresses, such as 10.10.103.*,192.168.0.*'),
    value('p', 'aclFileFullPath', 'file to change (default plain_acl.yml)')
  ],
  async run(context) {
    const { args, admin } = context
    const reached = await applyToEachGroup(context, address =>
      admin.access.putWhiteAddresses(
        address,
        args.required('g').split(','),
        args.get('p') ?? undefined
      )
    )
    for (const address of reached)
      context.print('update global white remote addresses to %s success.%n', address)
  }
}
