import type { BrokerData } from '../../client/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'

/** Returns the brokers with this name. Rejects if it is unknown; a missing group is an omission. */
export async function brokersNamed(context: CommandContext, name: string): Promise<BrokerData> {
  const { brokers } = await context.admin.nameServers.membership()
  const found = brokers.get(name)
  if (found !== undefined) {
    context.omissions.present([found])
    return found
  }
  const known = [...brokers.keys()].join(', ') || 'none'
  throw new CommandError(`the broker name ${name} is unknown to the name server (known: ${known})`)
}
