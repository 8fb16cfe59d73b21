/**
 * Aliases of queue offsets (R-F7). RocketMQ's clients and tools subtract the offsets that a broker
 * reports, so they get the messages before a gap under offsets that end where the gap ends.
 */
import {
  type Gap,
  getQueueOffset,
  getTotalSize,
  isLightQueue,
  NO_GAPS,
  OWN_LANGUAGE,
  putQueueOffset,
  QueueGaps
} from '../../../protocol/index.ts'
import { type Store, StoredMessageView } from '../../../store/index.ts'

/**
 * Returns the gaps in which a client's offset may be an alias, one for each epoch. They include the
 * one that the queue's next message will leave, so that a new reader never meets it.
 */
export function aliasGaps({ tables, queues }: Store, topic: string, queueId: number): QueueGaps {
  const { epochs } = tables
  if (epochs.current === null) return NO_GAPS
  // These kinds are not numbered by the consecutive offsets of their messages.
  const settings = tables.topics.get(topic)
  if (settings?.mapping !== undefined) return NO_GAPS
  if (isLightQueue(topic) || tables.compacted.has(topic)) return NO_GAPS
  const byEpoch = ([from, to]: Gap): Gap[] => {
    const start = epochs.startOf(to - 1)
    return start > from ? [...byEpoch([from, start]), [start, to]] : [[from, to]]
  }
  const next: Gap = [queues.maxOffset(topic, queueId), epochs.epochBaseOffset(topic, queueId)]
  const all = [
    ...tables.gaps.of(topic, queueId).list,
    ...(settings !== undefined && next[0] < next[1] ? [next] : [])
  ]
  return all.length === 0 ? NO_GAPS : new QueueGaps(all.flatMap(byEpoch))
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

/** Returns a copy of a queue's stored messages, with other offsets. */
export function renumbered(chunks: readonly Buffer[], shown: (offset: number) => number): Buffer {
  const bytes = Buffer.concat(chunks)
  for (let at = 0; at < bytes.length; at += getTotalSize(bytes, at))
    putQueueOffset(bytes, at, shown(getQueueOffset(bytes, at)))
  return bytes
}

/** Returns a message that a tool has looked up. Tools compare its offset with consume stats. */
export function shownMessage(
  request: { readonly language: number },
  store: Store,
  message: Buffer
): Buffer {
  if (store.tables.epochs.current === null) return message
  const view = new StoredMessageView()
  view.read(message, 0, message.length)
  const topic = message.toString('utf8', view.topicStart, view.topicEnd)
  const gaps = hiddenGaps(request, store, topic, view.queueId)
  return renumbered([message], offset => gaps.aliasOf(offset))
}
