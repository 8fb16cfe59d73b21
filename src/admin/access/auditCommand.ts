import { reasonOf } from '../../platform/index.ts'
import { compareText } from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  flag,
  value
} from '../cli/command.ts'

const LIMIT = 100

export const auditTrail: Command = {
  name: 'auditTrail',
  description: 'Show the latest changes or denials as JSON lines, oldest first',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    flag('d', 'denials', 'show denials instead of changes'),
    value('f', 'filter', 'only events that contain this, such as an account or a topic'),
    value('l', 'limit', `number of events, up to 1000 (default ${LIMIT})`)
  ],
  async run(context) {
    const { args, admin } = context
    const limit = args.integer('l', LIMIT)
    const query = { denials: args.has('d'), filter: args.get('f') ?? '', limit }
    const events = []
    for (const address of await sourcesOf(context))
      try {
        events.push(...(await admin.auth.auditTrail(address, query)))
      } catch (error) {
        context.warn(`${address} is missing: ${reasonOf(error)}`)
        context.status = 1
      }
    const latest = events
      .reverse()
      .sort((a, b) => compareText(a.time, b.time))
      .slice(-limit)
    context.show(latest, () => latest.map(event => `${JSON.stringify(event)}\n`).join(''))
  }
}

/** Returns the brokers to query. Changes are replicated, but each member has its own denials. */
async function sourcesOf(context: CommandContext): Promise<string[]> {
  const { args, admin } = context
  const addresses: string[] = []
  if (args.has('b') || !args.has('d'))
    for await (const address of context.targets()) addresses.push(address)
  else
    for (const group of await admin.nameServers.clusterBrokers(args.required('c')))
      addresses.push(...group.addresses.values())
  if (addresses.length === 0) throw new CommandError('the cluster has no broker')
  return addresses
}
