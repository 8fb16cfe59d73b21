import { anyAddress } from '../../client/index.ts'
import { type CommandContext, CommandError } from '../cli/command.ts'

/**
 * Applies a change on one broker of each group, from where it replicates to all members. Repeating
 * it on the others would fail after a user changed their own secret key. Returns the affected
 * addresses.
 */
export async function applyToEachGroup(
  { args, admin }: CommandContext,
  change: (address: string) => Promise<void>
): Promise<readonly string[]> {
  const broker = args.get('b')
  if (broker !== null) {
    await change(broker)
    return [broker]
  }
  const cluster = args.required('c')
  const reached: string[] = []
  for (const group of await admin.nameServers.clusterBrokers(cluster)) {
    const address = anyAddress(group)
    if (address === null) continue
    await change(address)
    reached.push(...group.addresses.values())
  }
  if (reached.length === 0) throw new CommandError(`the cluster ${cluster} has no broker`)
  return reached
}
