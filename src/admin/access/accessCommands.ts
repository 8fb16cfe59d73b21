import { command } from '../cli/command.ts'
import { readSecret } from '../cli/input.ts'
import { boolean, integer, required, TARGET, value } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { table, timeText } from '../text/format.ts'
import { applyToEachGroup, successText } from './groupChange.ts'

/** Commands for accounts of brokers with aclEnable=true. */

const VERSIONS = table(
  '%-16s  %-22s  %-22s  %-20s  %-22s  %-22s%n',
  '#Cluster Name|#Broker Name|#Broker Addr|#AclFilePath|#AclConfigVersionNum|#AclLastUpdateTime'
)

export const updateAclConfig = command({
  name: 'updateAclConfig',
  description: 'Create or change an access control account',
  example: '-c RaftCluster -a checkout -s change-this-secret -t Orders=PUB',
  options: {
    ...TARGET,
    accessKey: required('a', 'name of the account, more than 6 characters'),
    secretKey: required('s', 'its secret key, more than 6 characters; - reads standard input'),
    whiteRemoteAddress: value(
      'w',
      'addresses from which it needs neither signature nor permission'
    ),
    defaultTopicPerm: value('i', 'default topic permission: DENY, PUB, SUB or PUB|SUB'),
    defaultGroupPerm: value('u', 'default group permission, likewise'),
    topicPerms: value('t', 'topic permissions, such as topicA=DENY,topicD=SUB'),
    groupPerms: value('g', 'group permissions, likewise'),
    admin: value('m', 'true or false (new account: false)', boolean),
    keepOldSeconds: value(
      'k',
      'the replaced secret key stays valid for so many seconds; 0 ends it',
      integer
    )
  },
  async *run(context, options) {
    const { accessKey, whiteRemoteAddress, admin, defaultTopicPerm, defaultGroupPerm } = options
    const account = {
      ...{ accessKey, whiteRemoteAddress, admin, defaultTopicPerm, defaultGroupPerm },
      topicPerms: options.topicPerms?.split(',') ?? null,
      groupPerms: options.groupPerms?.split(',') ?? null
    }
    const secretKey = (await readSecret(context.io, options.secretKey))!
    const change = {
      ...account,
      admin: admin ?? undefined,
      secretKey,
      keepOldSeconds: options.keepOldSeconds ?? undefined
    }
    const put = (address: string) => context.admin.access.putAccount(address, change)
    const revocation = () => ({ username: accessKey, password: secretKey })
    for await (const broker of applyToEachGroup(context, options, put, revocation))
      yield { ...broker, account }
  },
  text: successText('create or update plain access config to'),
  foot: (_, first) => `${accountText(first!.account)}\n`
})

type AccountText = Readonly<Record<string, string | boolean | readonly string[] | null>>

/** Formats an account as 5.2 does, without the secret key. */
function accountText(account: AccountText): string {
  const fields = Object.entries(account).map(([name, field]) => {
    if (Array.isArray(field)) return `${name}=[${field.join(', ')}]`
    return typeof field === 'string' ? `${name}='${field}'` : `${name}=${field}`
  })
  return `PlainAccessConfig{${fields.join(', ')}}`
}

export const deleteAclConfig = command({
  name: 'deleteAclConfig',
  alias: 'deleteAccessConfig',
  description: 'Delete an access control account',
  example: '-c RaftCluster -a checkout',
  options: { ...TARGET, accessKey: required('a', 'name of the account') },
  run: (context, options) =>
    applyToEachGroup(
      context,
      options,
      address => context.admin.access.deleteAccount(address, options.accessKey),
      () => ({ username: options.accessKey })
    ),
  text: successText('delete plain access config account from'),
  foot: ({ accessKey }) => `account's accesskey is:${accessKey}\n`
})

export const clusterAclConfigVersion = command({
  name: 'clusterAclConfigVersion',
  description: 'Show the versions of the access control files',
  example: '-c RaftCluster',
  options: TARGET,
  async *run(context, options) {
    yield* atEach(context, await context.members(options), async function* (address) {
      const {
        files,
        brokerAddress: brokerAddr,
        ...names
      } = await context.admin.access.versions(address)
      for (const [path, { counter, timestamp }] of files)
        yield { ...names, brokerAddr, path, counter, timestamp }
    })
  },
  head: ({ brokerAddr }) => (brokerAddr === null ? VERSIONS.head() : ''),
  text: ({ clusterName, brokerName, brokerAddr, path, counter, timestamp }) =>
    VERSIONS.row(clusterName, brokerName, brokerAddr, path, counter, timeText(timestamp)),
  foot: ({ brokerAddr }) =>
    `get ${brokerAddr === null ? 'cluster' : 'broker'}'s plain access config version success.\n`
})

export const updateGlobalWhiteAddr = command({
  name: 'updateGlobalWhiteAddr',
  description: 'Set the addresses from which clients need no account',
  example: '-c RaftCluster -g 10.0.0.21,10.0.0.22',
  options: {
    ...TARGET,
    globalWhiteRemoteAddresses: required('g', 'addresses, such as 10.10.103.*,192.168.0.*'),
    aclFileFullPath: value('p', 'file to change (default plain_acl.yml)')
  },
  run: (context, { globalWhiteRemoteAddresses: addresses, aclFileFullPath: path, ...target }) =>
    applyToEachGroup(context, target, broker =>
      context.admin.access.putWhiteAddresses(broker, addresses.split(','), path ?? undefined)
    ),
  text: successText('update global white remote addresses to')
})
