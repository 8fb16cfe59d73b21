import type { GroupsView } from '../../metadata/groups.ts'
import type { LevelView } from '../../metadata/levels.ts'
import { type KeptMessages, MOVING_LEVEL } from '../../metadata/moved.ts'
import { moveOffset, type OffsetTables } from '../../metadata/offsets.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import type { TrimView } from '../../metadata/trims.ts'
import { isLastCopy, readRelocated } from '../../state/relocated.ts'
import { command, type Table } from '../../state/table.ts'
import type { TieredView } from '../tiered/tiered.ts'
import { type PopCheckpoint, PopTable, type PopView } from './pop.ts'
import {
  asOfLevel4,
  decodeAcks,
  decodeChange,
  decodePoppedBatch,
  encodeAcks,
  encodeChange,
  encodePoppedBatch,
  POP_RECORD
} from './popCodec.ts'
import type { PopAck, PopChange, PoppedBatch } from './popTypes.ts'

export interface Own {
  readonly pops: PopTable
}

export interface Needs extends Own, OffsetTables, TopicsView, GroupsView, LevelView, TrimView {
  readonly tiered: TieredView
  readonly kept: KeptMessages
}

function popTake(tables: Needs, { take }: { take: PoppedBatch }): boolean {
  // The topic or group was deleted meanwhile, and its messages in flight with it.
  if (!tables.topics.has(take.topic) || !tables.groups.has(take.group)) return false
  // The topic received its ordering attribute while the pop was in flight.
  if (take.gateway !== undefined && tables.notify('ordersTopic', take.topic)) return false
  moveOffset(tables, take, take.expectedOffset, take.nextOffset)
  if (take.offsets.length > 0) tables.pops.add(take)
  return true
}

function popAcks({ pops }: Needs, { acks }: { acks: readonly PopAck[] }): boolean {
  let any = false
  for (const ack of acks) any = pops.acknowledge(ack) || any
  return any
}

function popChange({ pops }: Needs, { change }: { change: PopChange }): boolean {
  return pops.change(change)
}

/** Returns the lowest of these positions of all checkpoints, as far as they are in the log. */
function oldestInLog({ pops, trim }: Needs, positionOf: (pop: PopCheckpoint) => number): number {
  let oldest = Number.POSITIVE_INFINITY
  for (const pop of pops.all()) {
    const position = positionOf(pop)
    if (position >= trim.position) oldest = Math.min(oldest, position)
  }
  return oldest
}

function pinned(tables: Needs): number {
  // Consumers of tiered storage always have old messages in flight. The bucket keeps those.
  if (tables.tiered.isOn) return oldestInLog(tables, pop => pop.oldestPosition)
  if (tables.featureLevel < MOVING_LEVEL) return tables.pops.oldestPosition
  // Retention decides whether an original is moved or relocated.
  return oldestInLog(tables, pop => pop.oldestCopy)
}

function oldestReadable(tables: Needs): number {
  if (tables.tiered.isOn || tables.featureLevel < MOVING_LEVEL) return tables.pops.oldestPosition
  const isKept = ({ topic, queueId, position }: PopCheckpoint): boolean =>
    position < tables.trim.position || tables.kept.startOf(topic, queueId) <= position
  return oldestInLog(tables, pop => (isKept(pop) ? pop.oldestCopy : pop.oldestPosition))
}

export const popTable = {
  feature: { name: 'POP' },
  create: (): Own => ({ pops: new PopTable() }),
  view: ({ pops }): { readonly pops: PopView } => ({ pops }),
  commands: {
    /** Puts messages of a queue in flight for a pop, and moves the group's offset past them. */
    popTake: command({
      number: 40,
      apply: popTake,
      codec: {
        encode: ({ take }) => encodePoppedBatch(take),
        decode: b => ({ take: decodePoppedBatch(b) })
      }
    }),
    /**
     * Completes in-flight messages that were consumed, or stored again in the same entry. Ignores
     * other messages.
     */
    popAcks: command({
      number: 41,
      apply: popAcks,
      codec: { encode: ({ acks }) => encodeAcks(acks), decode: b => ({ acks: decodeAcks(b) }) }
    }),
    /** Sets a new invisible time for a message in flight, which changes its receipt handle. */
    popChange: command({
      number: 42,
      apply: popChange,
      codec: {
        encode: ({ change }) => encodeChange(change),
        decode: bytes => ({ change: decodeChange(bytes) })
      }
    })
  },
  records: {
    [POP_RECORD]: {
      load: ({ pops }, key, value) => pops.load(key, value),
      isCumulative: true,
      compared: asOfLevel4
    }
  },
  unsaved: ({ pops }) => pops.changes,
  save: ({ pops, featureLevel }, into) => pops.capture(into, featureLevel),
  changes: {
    /** Newly popped batches. */
    pops: ({ pops }): readonly PopCheckpoint[] => pops.takeAdded()
  },
  topicDeleted: ({ pops }, topic) => pops.remove(queue => queue.topic === topic),
  groupDeleted: ({ pops }, group) => pops.remove(queue => queue.group === group),
  copyApplied({ pops }, copy) {
    if (isLastCopy(copy)) return
    const { queueOffset, checkpoint } = readRelocated(copy)
    if (checkpoint !== null) pops.relocated(checkpoint, queueOffset, copy.physicalOffset)
  },
  unacknowledged: ({ pops }) => [...pops.all()],
  oldestReadable,
  pinned,
  invariants: { 'each queue with a pop has a checkpoint': ({ pops }) => pops.count >= pops.queues }
} satisfies Table<Needs>
