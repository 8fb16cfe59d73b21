/** Settings of topics. Record: T topic → JSON. */

import { isGroupTopic, type QueueMapping } from '../../protocol/index.ts'
import type { QuotaUsageView } from '../state/quotaUsage.ts'
import { jsonRecords, RecordMap } from '../state/recordMap.ts'
import { command, type Dispatcher, type EntryInfo, type Table } from '../state/table.ts'
import type { DataVersion, QueueRef, TopicSettings } from '../state/types.ts'
import { deleteOffsets, type OffsetTables } from './offsets.ts'
import { advance, newVersion } from './version.ts'

const RECORD = 'T'
const TOPIC_BYTES = 700
const QUEUE_BYTES = 450

/** Returns the memory of a topic whose queues are all in use, so that no send needs more. */
export function bytesOfTopic(topic: TopicSettings): number {
  const queues = Math.max(topic.readQueueNums, topic.writeQueueNums, 0)
  return TOPIC_BYTES + 3 * JSON.stringify(topic).length + queues * QUEUE_BYTES
}

export interface TopicsView {
  /** Memory by topic. */
  readonly topicBytes: QuotaUsageView
  readonly topics: ReadonlyMap<string, TopicSettings>
  /** Number of topics that belong to groups: %RETRY% and %DLQ%. */
  readonly groupTopics: number
  readonly topicsVersion: Readonly<DataVersion>
}

export interface Own {
  readonly topicRecords: RecordMap<TopicSettings>
  groupTopics: number
  readonly topicsVersion: DataVersion
}

export interface Needs extends Own, OffsetTables, Dispatcher {}

function putTopic(
  tables: Needs,
  { topic, ifAbsent }: { topic: TopicSettings; ifAbsent?: boolean },
  { timeMs }: EntryInfo
): boolean {
  const exists = tables.topicRecords.entries.has(topic.topicName)
  if ((ifAbsent === true && exists) || tables.notify('rejectsTopic', topic)) return false
  tables.notify('topicPut', topic)
  if (!exists && isGroupTopic(topic.topicName)) tables.groupTopics += 1
  tables.topicRecords.set(topic.topicName, topic)
  return advance(tables.topicsVersion, timeMs)
}

function deleteTopic(
  tables: Needs,
  {
    topic,
    endOffset = null,
    ends
  }: { topic: string; endOffset?: number | null; ends?: readonly number[] },
  entry: EntryInfo
): boolean {
  tables.notify('deletingTopic', topic, endOffset === null ? null : (ends ?? [endOffset]), entry)
  const hadOffsets = deleteOffsets(tables, { topic })
  const existed = tables.topicRecords.delete(topic)
  if (existed && isGroupTopic(topic)) tables.groupTopics -= 1
  tables.notify('topicDeleted', topic, entry)
  return existed ? advance(tables.topicsVersion, entry.timeMs) : hadOffsets
}

export const topicTable = {
  create: (): Own => ({
    topicRecords: new RecordMap(RECORD, jsonRecords(), { bytesOf: bytesOfTopic }),
    groupTopics: 0,
    topicsVersion: newVersion()
  }),
  view: ({ topicRecords, groupTopics, topicsVersion }): TopicsView => ({
    topicBytes: topicRecords.bytes,
    topics: topicRecords.entries,
    groupTopics,
    topicsVersion
  }),
  commands: {
    /** `ifAbsent`: keeps an existing topic, because two senders may create it at the same time. */
    putTopic: command({
      number: 1,
      apply: putTopic,
      sets: 'topics',
      report: (change, { topic }) => topic.mapping && change.staticTopics.push(topic.topicName)
    }),
    /**
     * Removes the topic's settings, queues and consumer offsets, and begins its next epoch at
     * `endOffset`, which the leader fills in. If that is null, or absent as in old logs, no new
     * epoch begins. `ends` refines it for each queue (`QueueOffsets`).
     */
    deleteTopic: command({
      number: 2,
      apply: deleteTopic,
      sets: 'topics',
      report: (change, { topic }) => change.deletedTopics.push(topic),
      changeQueues: (queues, { topic }) => queues.removeQueues(topic)
    }),
    /**
     * Starts empty queues at these offsets, because they were imported without their earlier
     * messages, or continue those of a deleted topic.
     */
    beginQueues: command({
      number: 14,
      apply: (_: Needs, _body: { queues: readonly (QueueRef & { offset: number })[] }) => true,
      changeQueues(queues, body) {
        for (const queue of body.queues) queues.beginQueue(queue)
      }
    })
  },
  records: {
    [RECORD]: {
      load(tables, key, value) {
        if (isGroupTopic(tables.topicRecords.load(key, value))) tables.groupTopics += 1
      }
    }
  },
  unsaved: ({ topicRecords }) => topicRecords.changes,
  save: ({ topicRecords }, into) => topicRecords.save(into),
  invariants: {
    'topics of groups are among the topics': ({ groupTopics, topicRecords }) =>
      groupTopics >= 0 && groupTopics <= topicRecords.entries.size
  }
} satisfies Table<Needs>

/** A topic with logical queues. */
export interface StaticTopic extends TopicSettings {
  readonly mapping: QueueMapping
}

export function isStatic(topic: TopicSettings): topic is StaticTopic {
  return topic.mapping !== undefined
}
