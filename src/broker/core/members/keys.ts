import { Capability } from '../../../raft/index.ts'
import { type Store, TEXT_VALUES, ValueMap } from '../../../store/index.ts'

const KEYS = new ValueMap('broker', TEXT_VALUES)
const KEY = 'memberKey'
/**
 * Version 0.1.0 sends this key with each request. It is accepted while a member of that version is
 * in the group.
 */
const OLD_KEY = 'forwardKey'
const KEY_BYTES = 24

/**
 * Returns the group's key, with which members authenticate each other; '' until the first leader
 * has written it.
 */
export function memberKeyOf({ tables }: Store): string {
  return KEYS.get(tables, KEY) ?? KEYS.get(tables, OLD_KEY) ?? ''
}

export function oldKeyOf({ tables }: Store): string | undefined {
  return KEYS.get(tables, OLD_KEY)
}

/**
 * Returns whether the old key is valid, because a member that supports nothing else is in the
 * group.
 */
export function isOldKey(store: Store, presented: string | undefined): boolean {
  if (presented === undefined || presented !== oldKeyOf(store)) return false
  const { peers } = store.raft.status()
  return peers.some(
    ({ capabilities }) => capabilities !== null && (capabilities & Capability.proof) === 0
  )
}

/** Creates the missing keys. Leader only. `random` returns that many random bytes. */
export async function ensureKeys(store: Store, random: (bytes: number) => Buffer): Promise<void> {
  for (const key of [KEY, OLD_KEY]) {
    if (KEYS.has(store.tables, key)) continue
    const value = random(KEY_BYTES).toString('hex')
    await store.execute(KEYS.put(key, value))
  }
}
