import { anyAddress, ClientError } from '../../client/index.ts'
import type { CommandContext } from '../cli/command.ts'
import type { Target } from '../cli/options.ts'
import { fromEach } from '../cli/reach.ts'
import { confirm, type Revocation } from './confirmation.ts'

/**
 * Applies a change on one broker of each group, from where it replicates to all members. Repeating
 * it on the others would fail after a user changed their own secret key. Yields the affected
 * brokers: none of a group for which `change` resolves to false. If `revocation` returns one after
 * the change, yields only those that confirm it, and the command fails for the others.
 */
export async function* applyToEachGroup(
  context: CommandContext,
  { brokerAddr, clusterName }: Target,
  change: (address: string) => Promise<unknown>,
  revocation: () => Revocation | null = () => ({})
): AsyncGenerator<{ brokerAddr: string }> {
  const groups = new Map<string, string[]>()
  if (brokerAddr !== null) groups.set(brokerAddr, [brokerAddr])
  else
    for (const group of await context.groups(clusterName))
      groups.set(anyAddress(group)!, [...group.addresses.values()])
  const changed: string[] = []
  const reached = await fromEach(context, groups.keys(), async address => {
    try {
      if ((await change(address)) !== false) changed.push(address)
    } catch (error) {
      // A change of the operator's own account reaches the other groups before this request.
      if (changed.length === 0 || !isRejected(error)) throw error
      if (!(await context.admin.brokers.runtimeInfo(changed[0]!).then(() => false, isRejected)))
        throw error
      changed.push(address)
    }
    return [address, groups.get(address)!] as const
  })
  const revoked = revocation()
  const sources = brokerAddr === null ? [] : [brokerAddr]
  const confirmed = revoked && (await confirm(context, new Map(reached), { sources, ...revoked }))
  for (const address of changed.flatMap(each => groups.get(each)!))
    if (confirmed?.has(address) ?? true) yield { brokerAddr: address }
}

function isRejected(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'REFUSED'
}

/** Returns the text of a command that yields the results of `applyToEachGroup`. */
export function successText(action: string): (result: { brokerAddr: string }) => string {
  return ({ brokerAddr }) => `${action} ${brokerAddr} success.\n`
}
