/**
 * Proposes the deletion and creation of topics so that no queue offset is used twice (R-P2). The
 * deletion records the end of each old queue, and `beginQueues` starts the new one there.
 */

import { FOREIGN_DISTANCE } from '../epochs/epochs.ts'
import { higherOffsets, offsetOfQueue, type QueueOffsets } from '../epochs/topicEpochs.ts'
import type { Payer } from '../payer.ts'
import { encodeCommand } from '../tables/commandCodec.ts'
import type { Command } from '../tables/commands.ts'
import type { StoreTables } from '../tables/tables.ts'
import { NUMBER_VALUES, ValueMap } from '../values/valueMap.ts'
import type { AppendRejection } from './append.ts'
import type { CommandWaiter } from './batch.ts'
import type { QueueEnds, TopicCursor } from './topicCursor.ts'

/** Keeps one `beginQueues` below 40 KB. */
const QUEUES_PER_COMMAND = 200

/** The time of the last complete backup is in the log, so that every leader knows it. */
export const LAST_BACKUP = new ValueMap('backup', NUMBER_VALUES)

type TopicCommand = Extract<Command, { type: 'putTopic' | 'deleteTopic' }>

export interface TopicChangesHost {
  readonly queues: QueueEnds
  readonly tables: StoreTables
  /** Returns the topic's cursor, created if missing; null if no message can have that name. */
  cursorOf(topic: string): TopicCursor | null
  addCommand(command: Buffer, waiter: CommandWaiter | null, payer?: Payer): AppendRejection | null
  /** Ends the entry. Its messages are applied before its commands, so later ones must not join. */
  closeEntry(): void
}

export function proposeTopicChange(
  host: TopicChangesHost,
  command: TopicCommand,
  waiter: CommandWaiter,
  payer?: Payer
): AppendRejection | null {
  const cursor = host.cursorOf(
    command.type === 'putTopic' ? command.topic.topicName : command.topic
  )
  if (cursor === null) return host.addCommand(encodeCommand(command), waiter, payer)
  if (command.type === 'putTopic') {
    const { readQueueNums, writeQueueNums } = command.topic
    const rejection =
      beginQueues(host, cursor, Math.max(readQueueNums, writeQueueNums), payer) ??
      host.addCommand(encodeCommand(command), waiter, payer)
    if (rejection === null) cursor.deleted = false
    return rejection
  }
  const ends =
    command.endOffset === undefined ? successorOffsets(host, cursor) : [command.endOffset ?? 0]
  const { endOffset = Math.max(...ends) } = command
  const rejection = host.addCommand(encodeCommand({ ...command, endOffset, ends }), waiter, payer)
  if (rejection !== null) return rejection
  host.closeEntry()
  cursor.delete(ends)
  return null
}

/**
 * Returns where the queues of a deleted topic's successor begin. Its readers pass messages that a
 * restore may bring back, so their offsets must then count as those of another branch (R-F10).
 */
function successorOffsets(host: TopicChangesHost, cursor: TopicCursor): QueueOffsets {
  const { tables } = host
  const ends = cursor.ends(host.queues)
  const floor = tables.epochs.current?.firstOffset ?? 0
  const mayBeRestored = floor > 0 || tables.tiered.isOn || LAST_BACKUP.size(tables) > 0
  if (!mayBeRestored || !tables.topics.has(cursor.topic)) return ends
  return ends.map(end => (end === 0 ? 0 : Math.max(end, floor) + FOREIGN_DISTANCE + 1))
}

/** Starts those of the topic's queues that do not exist yet at the first offsets of its epoch. */
function beginQueues(
  host: TopicChangesHost,
  cursor: TopicCursor,
  count: number,
  payer?: Payer
): AppendRejection | null {
  const { topic } = cursor
  cursor.firstOffsets = higherOffsets(
    cursor.firstOffsets,
    host.tables.topicEpochs.firstOffsets(topic)
  )
  const missing = [...Array(count).keys()]
    .map(queueId => ({ topic, queueId, offset: offsetOfQueue(cursor.firstOffsets, queueId) }))
    .filter(({ queueId, offset }) => offset > 0 && cursor.nextOffset(host.queues, queueId) === 0)
  for (let at = 0; at < missing.length; at += QUEUES_PER_COMMAND) {
    const queues = missing.slice(at, at + QUEUES_PER_COMMAND)
    const rejection = host.addCommand(encodeCommand({ type: 'beginQueues', queues }), null, payer)
    if (rejection !== null) return rejection
    host.closeEntry()
    for (const { queueId, offset } of queues) cursor.next.set(queueId, offset)
  }
  return null
}
