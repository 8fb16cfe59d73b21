/**
 * The versions of the state database, with one step from each to the next.
 *
 * So far, all versions differ only in the meta record. It is migrated whenever it is read, and the
 * next checkpoint stores the result in its one atomic write. A process that is killed therefore
 * leaves either the old record or the new one, and tools that only read a store do not change it.
 * A future step that rewrites other records must be repeatable, and write the meta record last.
 */
import { StateOpenError } from '../database/keyValueStore.ts'
import { unknownVersion } from './unknownVersion.ts'

/** The fields of a meta record that the steps use. */
interface AnyMeta {
  readonly version: number
  readonly timeMs: number
  readonly light?: boolean
  readonly history?: boolean
  readonly stored?: { readonly storeMs: number; readonly logMs: number }
}

/**
 * Each step turns its version into the next; the first is that of version 1. Append only.
 *
 * Up to 0.3.0, a store had the lowest version that could represent it, so the version itself says
 * which features are in use. A step records that in a field, unless an earlier step has.
 */
const STEPS: readonly ((meta: AnyMeta) => AnyMeta)[] = [
  // Version 1 has neither light message queues nor tiered storage.
  meta => ({ ...meta, light: false, history: false }),
  // Version 2 has light message queues. In the first stores, messages had their entry's time.
  meta => ({
    light: true,
    history: false,
    stored: { storeMs: meta.timeMs, logMs: meta.timeMs },
    ...meta
  }),
  // Version 3 has tiered storage.
  meta => ({ history: true, ...meta })
]

/** The version of the state database that this program writes. */
export const STATE_VERSION: number = STEPS.length + 1

/**
 * Returns a meta record of any released version in the current format.
 * @throws StateOpenError if a newer version of LedgerMQ wrote it.
 */
export function migrateMeta(found: AnyMeta): AnyMeta {
  const problem = unknownVersion('state database', found.version, STATE_VERSION)
  if (problem !== null) throw new StateOpenError(problem)
  let meta = found
  for (const step of STEPS.slice(found.version - 1))
    meta = { ...step(meta), version: meta.version + 1 }
  return meta
}
