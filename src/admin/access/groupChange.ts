import { anyAddress } from '../../client/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import type { Target } from '../cli/options.ts'

/**
 * Applies a change on one broker of each group, from where it replicates to all members. Repeating
 * it on the others would fail after a user changed their own secret key. Yields the affected
 * brokers.
 */
export async function* applyToEachGroup(
  { admin }: CommandContext,
  { brokerAddr, clusterName }: Target,
  change: (address: string) => Promise<void>
): AsyncGenerator<{ brokerAddr: string }> {
  if (brokerAddr !== null) {
    await change(brokerAddr)
    return yield { brokerAddr }
  }
  const reached: string[] = []
  for (const group of await admin.nameServers.clusterBrokers(clusterName)) {
    const address = anyAddress(group)
    if (address === null) continue
    await change(address)
    reached.push(...group.addresses.values())
  }
  if (reached.length === 0) throw new CommandError(`the cluster ${clusterName} has no broker`)
  for (const brokerAddr of reached) yield { brokerAddr }
}

/** Returns the text of a command that yields the results of `applyToEachGroup`. */
export function successText(action: string): (result: { brokerAddr: string }) => string {
  return ({ brokerAddr }) => `${action} ${brokerAddr} success.\n`
}
