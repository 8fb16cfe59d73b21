import { ClientError } from '../../client/index.ts'
import { JobRequestCode, RepeatingJobList } from '../../protocol/index.ts'
import { type Command, type CommandContext, CommandError, flag, required } from '../cli/command.ts'
import { brokersNamed } from './brokerNames.ts'
import { callAnyMember } from './leaders.ts'

const namespace = required('s', 'namespace', 'namespace of the entry')
const key = required('k', 'key', 'name of the entry')
const brokerName = required('b', 'brokerName', 'name of the broker group')

export const updateKvConfig: Command = {
  name: 'updateKvConfig',
  description: 'Create or change a key in the name servers',
  options: [namespace, key, required('v', 'value', 'its value')],
  async run(context) {
    const { args, admin } = context
    await admin.nameServers.putKv(args.required('s'), args.required('k'), args.required('v'))
    context.print('create or update kv config to namespace success.%n')
  }
}

export const deleteKvConfig: Command = {
  name: 'deleteKvConfig',
  description: 'Delete a key from the name servers',
  options: [namespace, key],
  async run(context) {
    const { args, admin } = context
    if ((await admin.nameServers.kv(args.required('s'), args.required('k'))) === null)
      throw new CommandError(`the namespace ${args.required('s')} has no key ${args.required('k')}`)
    await admin.nameServers.deleteKv(args.required('s'), args.required('k'))
    context.print('delete kv config from namespace success.%n')
  }
}

export const wipeWritePerm: Command = {
  name: 'wipeWritePerm',
  description: "Revoke a broker group's write permission in the name servers",
  options: [brokerName, flag('f', 'force', 'proceed even if the group has recurring jobs')],
  async run(context) {
    if (!context.args.has('f')) await checkNoRecurringJobs(context, context.args.required('b'))
    await changeWritePerm(context, 'wipe')
  }
}

/**
 * Rejects if the group has recurring jobs. They keep writing to it, and would end unnoticed when it
 * is stopped.
 */
async function checkNoRecurringJobs(context: CommandContext, name: string): Promise<void> {
  await brokersNamed(context, name)
  const response = await callAnyMember(context, name, address =>
    context.admin.invoke(address, JobRequestCode.LIST_REPEATING_JOBS)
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

export const addWritePerm: Command = {
  name: 'addWritePerm',
  description: "Restore a broker group's write permission in the name servers",
  options: [brokerName],
  async run(context) {
    await changeWritePerm(context, 'add')
  }
}

/** Changes all name servers, even after a failure. The first failure is reported at the end. */
async function changeWritePerm(context: CommandContext, verb: 'wipe' | 'add'): Promise<void> {
  const { nameServers } = context.admin
  const name = context.args.required('b')
  await brokersNamed(context, name)
  let failure: unknown = null
  for (const server of nameServers.addresses) {
    try {
      const changed =
        verb === 'wipe'
          ? await nameServers.wipeWritePerm(server, name)
          : await nameServers.addWritePerm(server, name)
      context.print(
        '%s write perm of broker[%s] in name server[%s] OK, %d%n',
        verb,
        name,
        server,
        changed
      )
    } catch (error) {
      context.print('%s write perm of broker[%s] in name server[%s] Failed%n', verb, name, server)
      failure ??= error
    }
  }
  if (failure !== null) throw failure
}

export const getNamesrvConfig: Command = {
  name: 'getNamesrvConfig',
  description: "Show the name servers' settings",
  options: [],
  async run(context) {
    const { nameServers } = context.admin
    for (const server of nameServers.addresses) {
      context.head('============%s============%n', server)
      for (const [name, text] of await nameServers.config(server)) {
        context.print('%-50s=  %s%n', name, text)
      }
    }
  }
}

export const updateNamesrvConfig: Command = {
  name: 'updateNamesrvConfig',
  description: "Change the name servers' setting",
  options: [required('k', 'key', 'name of the setting'), required('v', 'value', 'its new value')],
  async run(context) {
    const { args, admin } = context
    const left = await admin.nameServers.updateConfig(args.required('k'), args.required('v'))
    context.print('update name server config success!%s%n', admin.nameServers.addresses.join(';'))
    context.print('%s : %s%n', args.required('k'), args.required('v'))
    if (left !== null) context.print('%s%n', left)
  }
}
