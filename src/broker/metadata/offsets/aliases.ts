/**
 * Aliases of queue offsets (R-F7). RocketMQ's clients and tools subtract the offsets that a broker
 * reports, so they get the messages before a gap under offsets that end where the gap ends.
 */
import {
  getQueueOffset,
  getTotalSize,
  isLightQueue,
  NO_GAPS,
  OWN_LANGUAGE,
  putQueueOffset,
  type QueueGaps
} from '../../../protocol/index.ts'
import { type Store, StoredMessageView } from '../../../store/index.ts'

/** Returns the gaps in which a client's offset may be an alias. */
export function aliasGaps({ tables }: Store, topic: string, queueId: number): QueueGaps {
  const gaps = tables.gaps.of(topic, queueId)
  if (gaps === NO_GAPS) return gaps
  // These kinds are not numbered by the consecutive offsets of their messages.
  const isStatic = tables.topics.get(topic)?.mapping !== undefined
  return isStatic || isLightQueue(topic) || tables.compacted.has(topic) ? NO_GAPS : gaps
}

/**
 * Returns the gaps that a response to this request hides, with `aliasOf`. Our own clients know
 * about gaps and get none. Neither does anybody while a member would misread an alias.
 */
export function hiddenGaps(
  { language }: { readonly language: number },
  store: Store,
  topic: string,
  queueId: number
): QueueGaps {
  const gaps = language === OWN_LANGUAGE ? NO_GAPS : aliasGaps(store, topic, queueId)
  return gaps === NO_GAPS || store.featureLevel.acceptsAliases ? gaps : NO_GAPS
}

/** Returns a copy of a queue's stored messages, with their aliases in the gap that ends there. */
export function withAliases(chunks: readonly Buffer[], gaps: QueueGaps, gapEnd?: number): Buffer {
  const bytes = Buffer.concat(chunks)
  for (let at = 0; at < bytes.length; at += getTotalSize(bytes, at))
    putQueueOffset(bytes, at, gaps.aliasOf(getQueueOffset(bytes, at), gapEnd))
  return bytes
}

/** Returns a message that a tool has looked up. Tools compare its offset with consume stats. */
export function shownMessage(
  request: { readonly language: number },
  store: Store,
  message: Buffer
): Buffer {
  if (store.tables.gaps.isEmpty) return message
  const view = new StoredMessageView()
  view.read(message, 0, message.length)
  const topic = message.toString('utf8', view.topicStart, view.topicEnd)
  return withAliases([message], hiddenGaps(request, store, topic, view.queueId))
}
