/** Epochs of the log and of topics, and the gaps that they leave. All are saved as values. */

import { RETRY_PREFIX } from '../../protocol/index.ts'
import type { OffsetsView } from '../metadata/offsets.ts'
import type { TopicsView } from '../metadata/topics.ts'
import { DENSE_FORKS_NAMESPACE, DenseFork } from '../migrations/denseForks.ts'
import { command, type Table } from '../state/table.ts'
import type { ValueTables } from '../values/table.ts'
import { EPOCHS_NAMESPACE, type Epoch, type EpochsView, EpochTable } from './epochs.ts'
import { GAPS_NAMESPACE, type GapsView, GapTable } from './offsetGaps.ts'
import { TopicEpochs, type TopicEpochsView, topicRecordsOf } from './topicEpochs.ts'

export interface Own {
  readonly epochs: EpochTable
  readonly gaps: GapTable
}

export interface ForksView {
  readonly epochs: EpochsView
  /** Offsets that queues have skipped. `Store.queues` takes them into account. */
  readonly gaps: GapsView
}

export const epochTable = {
  create({ valueTable }): Own {
    const dense = new DenseFork()
    const epochs = new EpochTable(
      (key, value) => valueTable.put(EPOCHS_NAMESPACE, key, value),
      dense
    )
    const gaps = new GapTable((key, value) => valueTable.put(GAPS_NAMESPACE, key, value))
    valueTable.watch(EPOCHS_NAMESPACE, (key, value) => epochs.load(key, value))
    valueTable.watch(GAPS_NAMESPACE, (key, value) => gaps.load(key, value))
    valueTable.watch(DENSE_FORKS_NAMESPACE, (key, value) => dense.load(key, value))
    return { epochs, gaps }
  },
  view: ({ epochs, gaps }): ForksView => ({ epochs, gaps }),
  commands: {
    /** Begins an epoch after a fork (R-F2). Members that do not support epochs halt here. */
    beginEpoch: command({
      number: 80,
      apply({ epochs }: Own, epoch: Epoch) {
        epochs.begin(epoch)
        return true
      }
    })
  },
  topicDeleted: ({ gaps }, topic) => gaps.remove(topic),
  invariants: {
    'an epoch has begun': ({ epochs }) => epochs.current !== null && epochs.due === null
  }
} satisfies Table<Own & ValueTables>

export const topicEpochTable = {
  create: (tables): { readonly topicEpochs: TopicEpochs } => ({
    topicEpochs: new TopicEpochs(topicRecordsOf(tables))
  }),
  view: ({ topicEpochs }): { readonly topicEpochs: TopicEpochsView } => ({ topicEpochs }),
  topicPut: ({ topicEpochs }, { topicName }) => topicEpochs.topicPut(topicName),
  deletingTopic: (tables, topic, ends, { end }) =>
    tables.topicEpochs.advance(topic, end, ends, tables.groupsOf(topic)),
  topicDeleted: ({ topicEpochs }) => topicEpochs.evict(),
  // A topic's queues are removed with it, but its pending messages and retries are elsewhere.
  hides({ topicEpochs }, topic, _group, isPending) {
    if (!(isPending || topic.startsWith(RETRY_PREFIX)) || !topicEpochs.isUsed) return undefined
    return { reason: 'deleted', test: subject => topicEpochs.deletedTopicOf(subject) !== null }
  }
} satisfies Table<{ readonly topicEpochs: TopicEpochs } & ValueTables & TopicsView & OffsetsView>
