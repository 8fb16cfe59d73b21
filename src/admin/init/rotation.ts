/** The part of a rotation that concerns the running brokers, whose log has the passwords. */
import { applyToEachGroup } from '../access/groupChange.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { addressOf, keysOf, type Layout, machinesOf } from './layout.ts'
import { hasUsers, OVERLAP_SECONDS, type RotationStep } from './secrets.ts'

/**
 * Returns the step that is safe now. All brokers must respond, so that the operator learns of a
 * problem before anything has changed.
 * @throws CommandError if a revocation would lock out machines that are not installed yet.
 */
export async function nextStep(
  { admin }: CommandContext,
  layout: Layout,
  requested: 'begin' | 'revoke'
): Promise<RotationStep> {
  const outdated: string[] = []
  for (const machine of machinesOf(layout)) {
    const { keyIds } = await admin.auth.secretsStatus(addressOf(machine, 'broker'))
    // Each rotation adds a key, so their number tells whether the machine has the last one.
    if (keyIds.length < keysOf(layout).length) outdated.push(machine.folder)
  }
  if (layout.previous === undefined || outdated.length === 0) return requested
  if (requested === 'begin') return 'resume'
  throw new CommandError(
    `${[...new Set(outdated)].join(', ')} still use the old secrets: install them first`
  )
}

/** Gives the brokers the passwords of `layout`. Repeating it does no harm. */
export async function applyPasswords(context: CommandContext, layout: Layout): Promise<void> {
  if (!hasUsers(layout)) return
  const { auth } = context.admin
  const isRevoked = layout.previous === undefined
  const keepOldSeconds = isRevoked ? 0 : OVERLAP_SECONDS
  const passwords = Object.entries({ inner: layout.passwords.inner, ...layout.serverPasswords })
  const change = async (address: string): Promise<void> => {
    for (const [username, password] of passwords)
      if ((await auth.user(address, username)) === null)
        await auth.createUser(address, { username, password, userType: 'Super' })
      else await auth.updateUser(address, { username, password }, { keepOldSeconds })
  }
  const target = { brokerAddr: null, clusterName: layout.clusterName }
  const brokers = applyToEachGroup(context, target, change, () => (isRevoked ? {} : null))
  while (!(await brokers.next()).done);
  context.omissions.assertNone()
}
