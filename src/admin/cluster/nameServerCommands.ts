import { ClientError } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { RepeatingJobList, RequestCode } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { flag, required } from '../cli/options.ts'
import { SOURCE, serverValue, settingsText } from '../text/values.ts'
import { brokersNamed } from './brokerNames.ts'
import { callAnyMember } from './leaders.ts'

const ENTRY = {
  namespace: required('s', 'namespace of the entry'),
  key: required('k', 'name of the entry')
}
const BROKER_NAME = { brokerName: required('b', 'name of the broker group') }

export const updateKvConfig = command({
  name: 'updateKvConfig',
  description: 'Create or change a key in the name servers',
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
  options: ENTRY,
  async *run({ admin }, { namespace, key }) {
    if ((await admin.nameServers.kv(namespace, key)) === null)
      throw new CommandError(`the namespace ${namespace} has no key ${key}`)
    await admin.nameServers.deleteKv(namespace, key)
    yield { namespace, key }
  },
  text: () => 'delete kv config from namespace success.\n'
})

export const wipeWritePerm = command({
  name: 'wipeWritePerm',
  description: "Revoke a broker group's write permission in the name servers",
  options: { ...BROKER_NAME, force: flag('f', 'proceed even if the group has recurring jobs') },
  async *run(context, { brokerName, force }) {
    if (!force) await checkNoRecurringJobs(context, brokerName)
    yield* changeWritePerm(context, brokerName, 'wipeWritePerm')
  },
  text: result => `wipe ${writePermText(result)}`
})

/**
 * Rejects if the group has recurring jobs. They keep writing to it, and would end unnoticed when it
 * is stopped.
 */
async function checkNoRecurringJobs(context: CommandContext, name: string): Promise<void> {
  await brokersNamed(context, name)
  const response = await callAnyMember(context, name, address =>
    context.admin.caller.request(address, RequestCode.LIST_REPEATING_JOBS)
  ).catch((error: unknown) => {
    // RocketMQ's brokers have no jobs, and a failing group must not prevent its own isolation.
    if (error instanceof ClientError) return null
    throw error
  })
  const [job] = response?.body ? RepeatingJobList.decode(response.body).jobs : []
  if (job !== undefined)
    throw new CommandError(
      `${name} has recurring jobs, such as ${job.key} of ${job.topic} (see listRepeatingJobs). They end if you stop the group. ` +
        'To move them, repeat this command with --force, and then let their applications define them again'
    )
}

export const addWritePerm = command({
  name: 'addWritePerm',
  description: "Restore a broker group's write permission in the name servers",
  options: BROKER_NAME,
  run: (context, { brokerName }) => changeWritePerm(context, brokerName, 'addWritePerm'),
  text: result => `add ${writePermText(result)}`
})

/** Changes all name servers, even after a failure. The first failure is reported at the end. */
async function* changeWritePerm(
  context: CommandContext,
  brokerName: string,
  method: 'wipeWritePerm' | 'addWritePerm'
): AsyncGenerator<WritePermChange> {
  const { nameServers } = context.admin
  await brokersNamed(context, brokerName)
  let failure: unknown = null
  for (const namesrvAddr of nameServers.addresses) {
    try {
      const topics = await nameServers[method](namesrvAddr, brokerName)
      yield { brokerName, namesrvAddr, topics, error: null }
    } catch (error) {
      yield { brokerName, namesrvAddr, topics: null, error: reasonOf(error) }
      failure ??= error
    }
  }
  if (failure !== null) throw failure
}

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
  options: {},
  async *run({ admin: { nameServers } }) {
    for (const namesrvAddr of nameServers.addresses)
      yield serverValue({ namesrvAddr }, await nameServers.config(namesrvAddr))
  },
  text: config => `============${config.namesrvAddr}============\n${settingsText(config[SOURCE])}`
})

export const updateNamesrvConfig = command({
  name: 'updateNamesrvConfig',
  description: "Change the name servers' setting",
  options: { key: required('k', 'name of the setting'), value: required('v', 'its new value') },
  async *run({ admin: { nameServers } }, { key, value }) {
    const remark = await nameServers.updateConfig(key, value)
    yield { nameServers: nameServers.addresses, key, remark }
  },
  text: ({ nameServers, key, remark }, { value }) =>
    `update name server config success!${nameServers.join(';')}\n${key} : ${value}\n${remark === null ? '' : `${remark}\n`}`
})
