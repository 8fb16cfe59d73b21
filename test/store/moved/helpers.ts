/** Makes retention's decisions by hand, for tests of what members do with them. */
import {
  KEPT_STARTS,
  type KeptStarts,
  listSegment,
  unlistSegment
} from '../../../src/store/metadata/moved.ts'
import type { WritableStore } from '../../../src/store/store.ts'

export async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise(resolve => setTimeout(resolve, 2))
}

/** Sets the starts of topics on a leader; null removes one. */
export async function keep(
  store: WritableStore,
  starts: Record<string, KeptStarts | null>
): Promise<void> {
  for (const [topic, start] of Object.entries(starts))
    await store.execute(KEPT_STARTS.put(topic, start))
}

/**
 * Trims all sealed segments on a leader, and keeps the messages from these starts on. Resolves to
 * the log's new start once this member has moved them.
 */
export async function moveAll(
  store: WritableStore,
  starts: Record<string, KeptStarts | null>
): Promise<number> {
  await keep(store, starts)
  const segments = [...store.raft.segments()].filter(({ firstIndex }) => firstIndex > 0)
  for (const [at, { firstPosition: first, lastTimeMs }] of segments.slice(0, -1).entries()) {
    const end = segments[at + 1]!.firstPosition
    await store.execute(listSegment({ first, end, lastTimeMs, storeMs: -1 }))
  }
  const { firstIndex: index, firstPosition: position } = segments.at(-1)!
  await store.execute({ type: 'trimPrefix', index, position })
  await until(() => store.raft.log.startPosition >= position)
  return position
}

export async function unlistEmpty(store: WritableStore): Promise<void> {
  for (const segment of store.moved.emptySegments()) await store.execute(unlistSegment(segment))
}
