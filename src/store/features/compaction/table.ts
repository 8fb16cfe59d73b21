import { isCompacted, SystemTopic } from '../../../protocol/index.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import type { QuotaUsageView } from '../../state/quotaUsage.ts'
import { isLastCopy } from '../../state/relocated.ts'
import { command, Pressure, type Table } from '../../state/table.ts'
import type { ValueTables } from '../../values/table.ts'
import { CompactedTable, type CompactedView, type LastRef } from './compactedTable.ts'
import { COMPACTED_KEY_RECORD, COMPACTED_TOPIC_RECORD, idOf, LAST_BYTES } from './records.ts'
import { WaitingValues } from './waitingValues.ts'

export interface Own {
  readonly compacted: CompactedTable
  readonly waitingValues: WaitingValues
}

export interface View {
  readonly compacted: CompactedView
  /** Delayed, timer and transactional values of compacted topics. */
  readonly waitingValues: { readonly counts: QuotaUsageView; readonly bytes: number }
}

export interface Log {
  readonly lookups: {
    readonly endPosition: number
    readonly lastMessages: { firstPosition(before: number): Promise<number> }
  }
}

export const compactionTable = {
  feature: { name: 'compacted topics', isNeededBy: ({ attributes }) => isCompacted(attributes) },
  create({ valueTable }): Own {
    const compacted = new CompactedTable()
    return { compacted, waitingValues: new WaitingValues(compacted, valueTable) }
  },
  view: ({ compacted, waitingValues }): View => ({ compacted, waitingValues }),
  commands: {
    /** Removes keys of a compacted topic if these tombstones are still their last messages. */
    forgetKeys: command({
      number: 60,
      apply(
        { compacted }: Own,
        { topic, keysToRemove }: { topic: string; keysToRemove: readonly LastRef[] }
      ) {
        compacted.removeKeys(topic, keysToRemove)
        return true
      }
    })
  },
  records: {
    [COMPACTED_TOPIC_RECORD]: {
      load: ({ compacted }, key, value) => compacted.load(key, value),
      isCumulative: true,
      // Each member removes the records of a deleted topic at its own pace.
      compared(value, key, skipped) {
        if (JSON.parse(value.toString('utf8')).topic !== null) return value
        skipped.add(idOf(key))
        return null
      }
    },
    [COMPACTED_KEY_RECORD]: {
      compared: (value, key, skipped) =>
        skipped.has(idOf(key)) || value.length < LAST_BYTES ? null : value
    }
  },
  pressure: ({ compacted }) =>
    (compacted.isUrgent ? Pressure.checkpointNow + Pressure.shortPauses : 0) +
    (compacted.isFarBehind ? Pressure.pauseApply : 0) +
    (compacted.isClearing ? Pressure.unfinished : 0),
  capture: ({ compacted }) => compacted.capture() ?? undefined,
  // A request that raced with the topic's creation must not turn off its compaction.
  rejectsTopic: ({ compacted }, { topicName, attributes }) =>
    compacted.has(topicName) && !isCompacted(attributes),
  topicPut({ compacted, topicsVersion }, { topicName, attributes }) {
    if (!compacted.has(topicName) && isCompacted(attributes))
      compacted.create(topicName, topicsVersion.counter)
  },
  topicDeleted: ({ compacted }, topic) => compacted.remove(topic),
  messageApplied(tables, message, topic) {
    const { compacted, waitingValues } = tables
    if (!compacted.isUsed) return
    if (topic === SystemTopic.SCHEDULE) waitingValues.begin(message, message.queueId + 1)
    else compacted.stored(topic, message, tables.topics)
  },
  copyApplied({ compacted }, copy) {
    if (isLastCopy(copy)) compacted.relocated(copy)
  },
  pinned: (_, { lookups }) => lookups.lastMessages.firstPosition(lookups.endPosition)
} satisfies Table<Own & ValueTables & TopicsView, Log>
