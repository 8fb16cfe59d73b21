/** Creates the secrets of a cluster, and replaces those of its servers. */
import type { Platform } from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import { innerAccountOf, keysOf, type Layout, SERVER_ACCOUNTS } from './layout.ts'

const PASSWORD_BYTES = 18
const KEY_BYTES = 32
/** Time for which replaced passwords stay valid, so that all machines can be installed, s. */
export const OVERLAP_SECONDS = 7 * 86_400

/** `resume` repeats a rotation that not all machines have, and only extends its overlap. */
export type RotationStep = 'begin' | 'resume' | 'revoke'

/** Returns new random secrets for the servers. */
export function newSecrets({ random }: Platform) {
  const password = (): string => random.bytes(PASSWORD_BYTES).toString('hex')
  return {
    passwords: { admin: password(), inner: password(), console: password() },
    serverPasswords: Object.fromEntries(SERVER_ACCOUNTS.map(name => [name, password()])),
    peerSecret: password(),
    secretsKey: random.bytes(KEY_BYTES).toString('base64')
  }
}

/** Returns whether the brokers have users, whose passwords a request can change. */
export function hasUsers({ adoption }: Layout): boolean {
  return adoption === undefined || (adoption.account !== null && adoption.plainAcl === null)
}

/**
 * Returns the layout after a step. The passwords of people stay. Servers that shared an account,
 * as in a directory of 0.6.0 or an adopted cluster, get their own.
 * @throws CommandError during a migration.
 */
export function rotated(
  platform: Platform,
  layout: Layout,
  step: RotationStep | undefined
): Layout {
  if (step === undefined) return layout
  if (step === 'revoke') return { ...layout, previous: undefined }
  const validUntil = new Date(platform.clock.wallMs() + OVERLAP_SECONDS * 1_000).toISOString()
  if (step === 'resume') return { ...layout, previous: { ...layout.previous!, validUntil } }
  const [migrating] = Object.keys(layout.adoption?.brokers ?? {})
  if (migrating !== undefined)
    throw new CommandError(
      `${migrating} can still roll back to RocketMQ: first run init with --migrated`
    )
  const { passwords, serverPasswords, peerSecret, secretsKey } = newSecrets(platform)
  const account = innerAccountOf(layout)
  const inner = hasUsers(layout) && account?.accessKey === 'inner' ? account.secretKey : undefined
  const accounts = { passwords: { ...layout.passwords, inner: passwords.inner }, serverPasswords }
  return {
    ...layout,
    ...(hasUsers(layout) ? accounts : {}),
    peerSecret,
    secretsKey,
    formerKeys: keysOf(layout),
    previous: { inner, peerSecret: layout.peerSecret ?? layout.passwords.inner, validUntil }
  }
}
