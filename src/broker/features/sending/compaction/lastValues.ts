import { getQueueId, getQueueOffset, getStoreTimestamp } from '../../../../protocol/index.ts'
import {
  COPY_BYTES,
  deletedKey,
  type LastRef,
  lastCopy,
  type MessageInput,
  PRELOAD_MESSAGES
} from '../../../../store/index.ts'
import type { CoreContext } from '../../../core/context.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { PinnedMessages } from '../../../core/pinned.ts'
import { GroupActivity } from '../../../metadata/groups/index.ts'
import { compactedBytesFree, compactedBytesMax } from './compaction.ts'

type Needs = Pick<CoreContext, 'store' | 'storeHost' | 'quotas'>

/** Maximum number of latest messages per lookup. */
const POSITIONS_MAX = 8_192
/** Maximum number of tombstones that one command removes, at up to 450 bytes each. */
const EVICTIONS_MAX = 128
/** Maximum time a tombstone is retained for an inactive group, from its store time, in ms. */
const TOMBSTONE_MS_MAX = 7 * 86_400_000

/** Bytes that further tombstones of a topic may occupy. */
export interface TombstoneSpace {
  readonly forAny: number
  /**
   * For those that a group is owed. They may exceed the topic's quota, which rejects its values.
   * Tombstones are never rejected, so without any limit a flood of them would stop all topics.
   */
  readonly forOwed: number
}

/**
 * Pins the latest message of each key in compacted topics. After relocation the key refers to the
 * copy.
 */
export function pinnedLastValues(broker: CoreContext): PinnedMessages {
  const { store } = broker
  return {
    name: 'ofCompactedTopics',
    async sync() {
      // Only a checkpoint changes the table of keys.
      if (store.tables.compacted.topics().length > 0) await store.checkpoint()
    },
    bytes: async () => store.tables.compacted.usage.total - store.tables.waitingValues.bytes,
    async relocate(before, append, term) {
      const isForcible = broker.config.settings.cleanFileForcibly === true
      const activity = isForcible ? undefined : term.find(GroupActivity)
      let copies = 0
      for (const topic of store.tables.compacted.topics()) {
        const space = {
          forAny: compactedBytesFree(broker, topic),
          forOwed: compactedBytesMax(broker) - store.tables.compacted.usage.total
        }
        copies += await append(lastCopies(broker, term, topic, before, space, activity))
      }
      return copies
    }
  }
}

/**
 * Yields copies of a compacted topic's latest messages that are stored before a log position.
 *
 * A tombstone is copied once if `space` allows it: until the trim, a consumer that is not
 * known yet may read the deleted value. It is copied again only while a group has not consumed it.
 * Otherwise its key is removed.
 */
export async function* lastCopies(
  { store, storeHost, quotas }: Needs,
  term: Pick<LeaderTerm, 'execute'>,
  topic: string,
  before: number,
  space: TombstoneSpace,
  activity?: Pick<GroupActivity, 'isActive'>
): AsyncGenerator<MessageInput> {
  let addedBytes = 0
  for (let from = store.tables.trim.position; from < before; ) {
    const positions = await store.lookups.lastMessages.positions(topic, from, before, POSITIONS_MAX)
    from = positions.length < POSITIONS_MAX ? before : positions.at(-1)! + 1
    const all = store.tables.groupsOf(topic)
    const keysToRemove: LastRef[] = []
    const unread = { groups: new Set<string>(), messages: 0 }
    for (const [i, position] of positions.entries()) {
      if (i % PRELOAD_MESSAGES === 0)
        await store.lookups.preload(positions.slice(i, i + PRELOAD_MESSAGES))
      const stored = await store.lookups.messageAt(position)
      // A message that cannot be read now keeps its segment.
      if (stored === null) continue
      const name = deletedKey(stored)
      if (name === null) {
        yield { ...lastCopy(stored, storeHost), account: quotas.storage?.payerOf(stored) }
        continue
      }
      const groups = all.filter(group => isBehind(store, group, topic, stored))
      const isRecent = store.storeClock.wallMs() - getStoreTimestamp(stored, 0) < TOMBSTONE_MS_MAX
      const isCopy = await isRelocated(store, topic, stored)
      const bytes = stored.length + COPY_BYTES
      const isWaiting = (group: string) =>
        store.retention.isProtected(topic, group) || activity?.isActive(topic, group, false)
      const isOwed = groups.some(isWaiting)
      const fits = addedBytes + bytes <= (isOwed ? space.forOwed : space.forAny)
      if (isCopy ? isOwed || (groups.length > 0 && isRecent) : fits) {
        if (!isCopy) addedBytes += bytes
        yield { ...lastCopy(stored, storeHost), account: quotas.storage?.payerOf(stored) }
        continue
      }
      keysToRemove.push({ name, place: position })
      for (const group of groups) unread.groups.add(group)
      if (groups.length > 0) unread.messages += 1
    }
    if (unread.messages > 0)
      store.losses.report({ ...unread, cause: 'expired', topic, groups: [...unread.groups] })
    const commands = []
    while (keysToRemove.length > 0) {
      const some = keysToRemove.splice(0, EVICTIONS_MAX)
      commands.push(term.execute({ type: 'forgetKeys', topic, keysToRemove: some }, { topic }))
    }
    await Promise.all(commands)
  }
}

async function isRelocated(store: Needs['store'], topic: string, stored: Buffer): Promise<boolean> {
  const queue = { topic, queueId: getQueueId(stored, 0) }
  const offset = getQueueOffset(stored, 0)
  return (await store.lookups.lastMessages.relocated(queue, offset, offset + 1, 1)).length > 0
}

/** Whether the group has an offset in the message's queue, and has not consumed it. */
function isBehind(
  { tables }: Needs['store'],
  group: string,
  topic: string,
  stored: Buffer
): boolean {
  const queueId = getQueueId(stored, 0)
  const offset = getQueueOffset(stored, 0)
  const next = tables.consumerOffset(group, topic, queueId)
  if (next <= offset) return next >= 0
  for (const popped of tables.pops.of({ group, topic, queueId }))
    if (popped.has(offset)) return true
  return false
}
