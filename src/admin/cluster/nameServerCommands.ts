import {
  anyAddress,
  isMissing,
  isRejection,
  leaderAddress,
  orderedGroups
} from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  GROUP_RECORDS,
  groupRecordText,
  nextGroupRecord,
  RepeatingJobList,
  RequestCode,
  ResponseCode
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOnClientError } from '../cli/errors.ts'
import { flag, required } from '../cli/options.ts'
import { atEach, fromEach } from '../cli/reach.ts'
import { pendingText } from '../drain/pending.ts'
import { SOURCE, serverValue, settingsText } from '../text/values.ts'
import { ORDER_NAMESPACE } from '../topics/topicCommands.ts'
import { brokersNamed } from './brokerNames.ts'
import { deleteEntry } from './kvEntries.ts'
import { callAnyMember, callLeader } from './leaders.ts'

const ENTRY = {
  namespace: required('s', 'namespace of the entry'),
  key: required('k', 'name of the entry')
}
const BROKER_NAME = { brokerName: required('b', 'name of the broker group') }

export const updateKvConfig = command({
  name: 'updateKvConfig',
  description: 'Create or change a key in the name servers',
  example: '-s owners -k Orders -v shop',
  options: { ...ENTRY, value: required('v', 'its value') },
  async *run({ admin }, { namespace, key, value }) {
    await admin.nameServers.putKv(namespace, key, value)
    yield { namespace, key, value }
  },
  text: () => 'create or update kv config to namespace success.\n'
})

export const deleteKvConfig = command({
  name: 'deleteKvConfig',
  description: 'Delete a key from the name servers',
  example: '-s owners -k Orders',
  options: ENTRY,
  async *run(context, { namespace, key }) {
    if ((await deleteEntry(context, namespace, key)) === null)
      throw new CommandError(`the namespace ${namespace} has no key ${key}`)
    yield { namespace, key }
  },
  text: () => 'delete kv config from namespace success.\n'
})

export const wipeWritePerm = command({
  name: 'wipeWritePerm',
  description: "Revoke a broker group's write permission in the routes, until addWritePerm",
  example: '-b RaftNode00',
  options: { ...BROKER_NAME, force: flag('f', 'proceed even if the group has recurring jobs') },
  async *run(context, { brokerName, force }) {
    if (!force) await checkNoRecurringJobs(context, brokerName)
    yield* changeWritePerm(context, brokerName, 'wipeWritePerm')
    await warnOfOrderedTopics(context, brokerName)
    const pending = await pendingText(context, await brokersNamed(context, brokerName))
    if (pending !== null) context.warn(pending)
  },
  text: result => `wipe ${writePermText(result)}`
})

/**
 * Rejects if the group has recurring jobs. They keep writing to it, and would end unnoticed when it
 * is stopped.
 */
async function checkNoRecurringJobs(context: CommandContext, name: string): Promise<void> {
  if (isMissing(await brokersNamed(context, name))) return
  // RocketMQ's brokers have no jobs, and a failing group must not prevent its own isolation.
  const response = await callAnyMember(context, name, address =>
    context.admin.caller.request(address, RequestCode.LIST_REPEATING_JOBS)
  ).catch(nullOnClientError)
  const [job] = response?.body ? RepeatingJobList.decode(response.body).jobs : []
  if (job !== undefined)
    throw new CommandError(
      `${name} has recurring jobs, such as ${job.key} of ${job.topic} (see listRepeatingJobs). They end if you stop the group. ` +
        'Use drainBrokerGroup, which moves them, or repeat this command with --force'
    )
}

export const addWritePerm = command({
  name: 'addWritePerm',
  description: "Restore a broker group's write permission in the routes, and cancel its drain",
  example: '-b RaftNode00',
  options: BROKER_NAME,
  run: (context, { brokerName }) => changeWritePerm(context, brokerName, 'addWritePerm'),
  text: result => `add ${writePermText(result)}`
})

/** Changes the routes at all name servers, and then the record in the group's log. */
async function* changeWritePerm(
  context: CommandContext,
  brokerName: string,
  method: 'wipeWritePerm' | 'addWritePerm'
): AsyncGenerator<WritePermChange> {
  const { nameServers } = context.admin
  const group = await brokersNamed(context, brokerName)
  for (const namesrvAddr of nameServers.addresses) {
    try {
      const topics = await nameServers[method](namesrvAddr, brokerName)
      yield { brokerName, namesrvAddr, topics, error: null }
    } catch (error) {
      yield { brokerName, namesrvAddr, topics: null, error: reasonOf(error) }
      context.omissions.failed(namesrvAddr, error)
    }
  }
  if (isMissing(group)) return
  const state = method === 'wipeWritePerm' ? 'read-only' : 'active'
  const known = (await nameServers.membership()).records.get(brokerName)
  const before = known ?? ({ version: 0, state, cluster: group.cluster } as const)
  const record = groupRecordText(nextGroupRecord(before, state, context.platform.clock.wallMs()))
  try {
    const isStored = await callLeader(context, brokerName, at =>
      storeRecord(context, at, brokerName, record)
    )
    if (!isStored && state === 'read-only')
      context.warn(
        `${brokerName} cannot store this, and may become writable when it registers again. To prevent that, set its brokerPermission to 4`
      )
  } catch (error) {
    throw new CommandError(`${brokerName} has not stored the change: ${reasonOf(error)}`, {
      cause: error
    })
  }
}

/** Commits a group's record to a log. Returns false for brokers of RocketMQ. */
async function storeRecord(
  { admin }: CommandContext,
  address: string,
  brokerName: string,
  record: string
): Promise<boolean> {
  try {
    await admin.caller.request(address, RequestCode.UPDATE_BROKER_GROUP, { brokerName, record })
    return true
  } catch (error) {
    if (isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) return false
    // The caller would retry a ClientError with this code.
    if (isRejection(error, ResponseCode.NO_PERMISSION))
      throw new CommandError(reasonOf(error), { cause: error })
    throw error
  }
}

/** Warns of fixed lists of queues that name the group: producers follow them regardless. */
async function warnOfOrderedTopics(context: CommandContext, name: string): Promise<void> {
  const lists = await context.admin.nameServers.kvList(ORDER_NAMESPACE).catch(() => [])
  const topics = [...lists]
    .filter(([, list]) => orderedGroups(list).some(({ brokerName }) => brokerName === name))
    .map(([topic]) => topic)
  if (topics.length > 0)
    context.warn(
      `Producers of these ordered topics use ${name} until you change their queues with updateOrderConf: ${topics.join(', ')}`
    )
}

export const removeBrokerGroup = command({
  name: 'removeBrokerGroup',
  description: 'Remove a broker group from its cluster, after it was drained and stopped',
  example: '-b RaftNode00',
  options: {
    ...BROKER_NAME,
    force: flag('f', 'remove it without a drain, and lose what is pending there')
  },
  async *run(context, { brokerName, force }) {
    const { nameServers, caller } = context.admin
    const { brokers, records } = await nameServers.membership()
    const address = anyAddress(brokers.get(brokerName))
    if (address !== null)
      throw new CommandError(
        `${brokerName} is registered at ${address}: stop its brokers first. Name servers list a lost machine for two minutes`
      )
    const known = records.get(brokerName)
    if (known === undefined) throw new CommandError(`there is no broker group ${brokerName}`)
    if (!force && known.state !== 'drained' && known.state !== 'removed')
      throw new CommandError(
        `${brokerName} has no finished drain, and may still have unconsumed or scheduled messages. Start it and run drainBrokerGroup, or accept their loss with --force`
      )
    const value = groupRecordText(
      nextGroupRecord(known, 'removed', context.platform.clock.wallMs())
    )
    const entry = { namespace: GROUP_RECORDS, key: brokerName, value }
    await fromEach(context, nameServers.addresses, at =>
      caller.request(at, RequestCode.PUT_KV_CONFIG, entry)
    )
    // Groups that are down copy the record from the name servers when they return.
    const leaders = [...brokers.values()]
      .filter(group => records.get(group.brokerName)?.cluster === known.cluster)
      .flatMap(group => leaderAddress(group) ?? [])
    await fromEach(context, leaders, at => storeRecord(context, at, brokerName, value))
    yield { brokerName, clusterName: known.cluster }
    await warnOfOrderedTopics(context, brokerName)
  },
  text: ({ brokerName, clusterName }) => `${brokerName} is removed from ${clusterName}\n`
})

interface WritePermChange {
  readonly brokerName: string
  readonly namesrvAddr: string
  readonly topics: number | null
  readonly error: string | null
}

function writePermText({ brokerName, namesrvAddr, topics }: WritePermChange): string {
  return `write perm of broker[${brokerName}] in name server[${namesrvAddr}] ${topics === null ? 'Failed' : `OK, ${topics}`}\n`
}

export const getNamesrvConfig = command({
  name: 'getNamesrvConfig',
  description: "Show the name servers' settings",
  example: '-n 127.0.0.1:9876',
  options: {},
  run: context =>
    atEach(context, context.admin.nameServers.addresses, async function* (namesrvAddr) {
      yield serverValue({ namesrvAddr }, await context.admin.nameServers.config(namesrvAddr))
    }),
  text: config => `============${config.namesrvAddr}============\n${settingsText(config[SOURCE])}`
})

export const updateNamesrvConfig = command({
  name: 'updateNamesrvConfig',
  description: "Change the name servers' setting",
  example: '-k orderMessageEnable -v true',
  options: { key: required('k', 'name of the setting'), value: required('v', 'its new value') },
  async *run({ admin: { nameServers } }, { key, value }) {
    const remark = await nameServers.updateConfig(key, value)
    yield { nameServers: nameServers.addresses, key, remark }
  },
  text: ({ nameServers, key, remark }, { value }) =>
    `update name server config success!${nameServers.join(';')}\n${key} : ${value}\n${remark === null ? '' : `${remark}\n`}`
})
