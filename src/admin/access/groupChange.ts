import { anyAddress } from '../../client/index.ts'
import type { CommandContext } from '../cli/command.ts'
import type { Target } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'

/**
 * Applies a change on one broker of each group, from where it replicates to all members. Repeating
 * it on the others would fail after a user changed their own secret key. Yields the affected
 * brokers: none of a group for which `change` resolves to false.
 */
export async function* applyToEachGroup(
  context: CommandContext,
  { brokerAddr, clusterName }: Target,
  change: (address: string) => Promise<unknown>
): AsyncGenerator<{ brokerAddr: string }> {
  if (brokerAddr !== null) {
    if ((await change(brokerAddr)) !== false) yield { brokerAddr }
    return
  }
  const groups = new Map((await context.groups(clusterName)).map(each => [anyAddress(each)!, each]))
  yield* atEach(context, groups.keys(), async function* (address) {
    if ((await change(address)) === false) return
    for (const brokerAddr of groups.get(address)!.addresses.values()) yield { brokerAddr }
  })
}

/** Returns the text of a command that yields the results of `applyToEachGroup`. */
export function successText(action: string): (result: { brokerAddr: string }) => string {
  return ({ brokerAddr }) => `${action} ${brokerAddr} success.\n`
}
