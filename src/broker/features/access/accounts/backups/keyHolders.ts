import { compareText } from '../../../../../protocol/index.ts'
import type { SecurityContext } from '../context.ts'
import type { KeyHolder } from './keyCopies.ts'

/** Whoever has a backup can test guesses offline, so a shorter password counts as weak. */
export const STRONG_CHARACTERS = 12
/** Each holder costs the leader one scrypt whenever the key changes. */
const HOLDERS_MAX = 16

/**
 * Returns those whose passwords open the backups: the super users, who may read all passwords
 * anyway, and `raftSecret`. The ones in the configuration come first.
 */
export function keyHoldersOf({ auth, access, config }: SecurityContext): KeyHolder[] {
  const { raftSecret } = config.values
  const initial = new Set(config.settings.initialUsers.map(({ username }) => username))
  const all =
    raftSecret === '' ? [] : [{ name: 'raftSecret', password: raftSecret, isInFile: true }]
  const accounts = [
    // The number of holders is limited, and the servers' accounts must not displace an operator's.
    ...auth
      .namesWithoutServers()
      .flatMap(name => (auth.user(name)?.isSuper && auth.find(name)) || []),
    ...(access?.names() ?? []).flatMap(name => access?.find(name) ?? [])
  ]
  for (const { name, isSuper, enabled, secretKey, previous } of accounts) {
    if (!isSuper || !enabled) continue
    const isInFile = initial.has(name) || access?.find(name) !== undefined
    // During a rotation, the files still have the previous password.
    for (const password of [secretKey, ...(previous ? [previous.secretKey] : [])])
      all.push({ name, password, isInFile })
  }
  // A backup is as safe as its weakest password, but the operator must have one that opens it.
  const hasStrong = all.some(holder => holder.isInFile && !isWeak(holder))
  return all
    .filter(holder => !hasStrong || !isWeak(holder))
    .sort((a, b) => Number(b.isInFile) - Number(a.isInFile) || compareText(a.name, b.name))
    .slice(0, HOLDERS_MAX)
    .map(({ name, password }) => ({ name, password }))
}

export function isWeak({ password }: KeyHolder): boolean {
  return password.length < STRONG_CHARACTERS
}
