import { compareText } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { flag, integerOr, TARGET, type Target, value } from '../cli/options.ts'

const LIMIT = 100

export const auditTrail = command({
  name: 'auditTrail',
  description: 'Show the latest changes or denials as JSON lines, oldest first',
  example: '-c RaftCluster -f Orders -l 20',
  options: {
    ...TARGET,
    denials: flag('d', 'show denials instead of changes'),
    filter: value('f', 'only events that contain this, such as an account or a topic'),
    limit: integerOr('l', 'number of events, up to 1000', LIMIT)
  },
  async *run(context, { denials, filter, limit, ...target }) {
    const query = { denials, filter: filter ?? '', limit }
    const events = []
    for (const address of await sourcesOf(context, target, denials))
      try {
        events.push(...(await context.admin.auth.auditTrail(address, query)))
      } catch (error) {
        context.omissions.failed(address, error)
      }
    events.reverse().sort((a, b) => compareText(a.time, b.time))
    yield* events.slice(-limit)
  },
  isTextCode: true,
  text: event => `${JSON.stringify(event)}\n`
})

/** Returns the brokers to query. Changes are replicated, but each member has its own denials. */
async function sourcesOf(
  context: CommandContext,
  target: Target,
  denials: boolean
): Promise<string[]> {
  const addresses: string[] = []
  if (denials) addresses.push(...(await context.members(target)))
  else for await (const address of context.targets(target)) addresses.push(address)
  if (addresses.length === 0) throw new CommandError('the cluster has no broker')
  return addresses
}
