import { anyAddress, ClientError } from '../../client/index.ts'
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
  let first: string | undefined
  yield* atEach(context, groups.keys(), async function* (address) {
    try {
      if ((await change(address)) === false) return
      first ??= address
    } catch (error) {
      // A change of the operator's own account reaches the other groups before this request.
      if (first === undefined || !isRejected(error)) throw error
      if (!(await context.admin.brokers.runtimeInfo(first).then(() => false, isRejected)))
        throw error
      context.note('%s rejects your account too, now that it is changed%n', address)
      return
    }
    for (const brokerAddr of groups.get(address)!.addresses.values()) yield { brokerAddr }
  })
}

function isRejected(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'REFUSED'
}

/** Returns the text of a command that yields the results of `applyToEachGroup`. */
export function successText(action: string): (result: { brokerAddr: string }) => string {
  return ({ brokerAddr }) => `${action} ${brokerAddr} success.\n`
}
