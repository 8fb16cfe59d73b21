import type { Random } from '../../../platform/index.ts'
import { isRedacted } from '../../../store/index.ts'
import type { LeaderTerm } from '../leaderTerm.ts'
import type { Secrets } from '../secrets/index.ts'

const KEY = 'memberKey'
/** The key's name among the secrets that a restore replaces. */
export const MEMBER_KEY_PATH = `broker/${KEY}`
const KEY_BYTES = 24
/** Time for which a replaced key is accepted, so that members and supervisors can switch, ms. */
export const KEY_OVERLAP_MS = 10_000
/** Maximum number of replaced keys that are kept for members that are away. */
const RETIRED_MAX = 16

/**
 * Returns the group's key, with which members authenticate each other; '' until the first leader
 * has written it.
 */
export function memberKeyOf(secrets: Secrets): string {
  return secrets.get('broker', KEY) ?? ''
}

/** Returns the keys that prove membership now. A broker without peers needs no overlap. */
export function acceptedKeysOf(secrets: Secrets): string[] {
  const { storeClock, raft } = secrets.store
  const keys = [memberKeyOf(secrets)]
  for (const [retiredMs, key] of secrets.all('retiredMemberKeys'))
    if (
      Math.abs(storeClock.wallMs() - Number(retiredMs)) < KEY_OVERLAP_MS &&
      raft.status().members.length > 1
    )
      keys.push(key)
  return keys.filter(key => key !== '')
}

/** Returns the keys that some member may still have, such as a slave at a disconnected site. */
export function knownKeysOf(secrets: Secrets): string[] {
  return [memberKeyOf(secrets), ...secrets.all('retiredMemberKeys').values()]
}

/** Creates the group's key if it has none. */
export async function ensureKeys(
  term: LeaderTerm,
  secrets: Secrets,
  random: Random
): Promise<void> {
  const [keyId] = secrets.keyIds
  const isNewGroup = secrets.stored('broker').size === 0
  // No secret of a new group is ever stored in clear.
  if (isNewGroup && keyId !== undefined) await secrets.activate(term, keyId)
  const stored = secrets.stored('broker').get(KEY)
  // Only the member that was restored has the replacement of a key that its backup lacked.
  const isMissing = stored === undefined || (isRedacted(stored) && memberKeyOf(secrets) === '')
  if (isMissing) await secrets.put(term, 'broker', KEY, newKey(random))
}

/** Replaces the key. Rejects like `LeaderTerm.execute`. */
export async function renewKeys(term: LeaderTerm, secrets: Secrets, random: Random): Promise<void> {
  const { storeClock } = secrets.store
  const retired = [...secrets.stored('retiredMemberKeys').keys()].map(Number).sort((a, b) => b - a)
  for (const retiredMs of retired.slice(RETIRED_MAX - 1))
    await secrets.put(term, 'retiredMemberKeys', String(retiredMs), null)
  let nowMs = Math.round(storeClock.wallMs())
  while (retired.includes(nowMs)) nowMs++
  const current = memberKeyOf(secrets)
  if (current !== '') await secrets.put(term, 'retiredMemberKeys', String(nowMs), current)
  await secrets.put(term, 'broker', KEY, newKey(random))
}

/** Returns a random key for the members. */
export function newKey(random: Random): string {
  return random.bytes(KEY_BYTES).toString('hex')
}
