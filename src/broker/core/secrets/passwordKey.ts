import { pbkdf2Sync } from 'node:crypto'
import { BoundedMap, getOrInsert } from '../../../platform/index.ts'

const KEY_BYTES = 32
/** Slows down whoever has a proof or a ciphertext, and guesses the password. About 10 ms. */
const ITERATIONS = 50_000
/** Derived keys, by salt and password. A broker has a few passwords for each purpose. */
const keys = new BoundedMap<string, Buffer>(64)

/** Derives a key from a password. `salt` names its purpose, so that no two purposes share one. */
export function keyOfPassword(password: string, salt: string): Buffer {
  return getOrInsert(keys, `${salt}\n${password}`, () =>
    pbkdf2Sync(password, salt, password === '' ? 1 : ITERATIONS, KEY_BYTES, 'sha256')
  )
}
