import type { Fork, QuarantinedStore } from '../../protocol/index.ts'
import { ENTRY_HEADER_BYTES, EntryKind, type LogReader } from '../../raft/index.ts'
import { StoredMessageView } from '../storedMessageView.ts'

const READ_BYTES = 1024 * 1024
/** Topics that are counted by name. */
const TOPICS_MAX = 100
const OTHER_TOPICS = 'other topics'

/**
 * Counts the messages of this log that a slave lacked at its failover. Uncommitted ones count too,
 * because a member that has just started does not know how far its group had committed.
 */
export async function forkedMessages(
  log: LogReader,
  fork: Fork
): Promise<Omit<QuarantinedStore, 'directory'>> {
  const messages = new Map<string, number>()
  const found = { messages, firstMs: 0, lastMs: 0, isPartial: log.firstIndex > fork.lastIndex + 1 }
  const message = new StoredMessageView()
  for (let next = Math.max(log.firstIndex, fork.commitIndex + 1); ; ) {
    const entries = await log.readEntries(next, READ_BYTES).catch(() => null)
    if (entries === null) return { ...found, isPartial: true }
    if (entries.length === 0) return found
    next += entries.length
    for (const { index, term, kind, count, bytes } of entries) {
      // A later leader may have replaced the slave's uncommitted entries.
      const isShared = index <= fork.lastIndex && term <= fork.lastTerm
      if (isShared || kind !== EntryKind.messages) continue
      for (let i = 0, at = ENTRY_HEADER_BYTES; i < count; i++, at += message.size) {
        message.read(bytes, at, bytes.length)
        const name = bytes.toString('utf8', message.topicStart, message.topicEnd)
        const topic = messages.size < TOPICS_MAX || messages.has(name) ? name : OTHER_TOPICS
        messages.set(topic, (messages.get(topic) ?? 0) + 1)
        found.firstMs ||= message.storeTimestamp
        found.lastMs = message.storeTimestamp
      }
    }
  }
}
