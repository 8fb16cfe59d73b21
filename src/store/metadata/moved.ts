/**
 * Records which messages before the log's start are kept. Before a member deletes a listed segment,
 * it moves these into a file of their own (moved/movedFile.ts), where they keep their positions.
 * The log has only the decision, as values. The leader writes them before the trim that they apply
 * to.
 */
import { partitionPoint } from '../../platform/index.ts'
import { liteTopicOf } from '../../protocol/index.ts'
import type { Table } from '../state/table.ts'
import { MARKERS_TOPIC } from '../storedMessageView.ts'
import type { ValueTables } from '../values/table.ts'
import { jsonValues, numberLists, type PutValue, ValueMap } from '../values/valueMap.ts'
import type { TrimView } from './trims.ts'

/** The feature level from which all members move messages. Below it, none may be listed. */
export const MOVING_LEVEL = 5
/** Stands for all queues in `KeptStarts`. */
export const ALL_QUEUES = '*'
/**
 * The name whose start keeps the messages of all light message queues, in any topic. A lite topic
 * follows the start of its parent instead.
 */
export const LIGHT_QUEUES = '%LMQ%'

/** The queue id of `MARKERS_TOPIC` whose start keeps markers without the next message. */
export const BARE_MARKERS = 1

/**
 * By queue id or `ALL_QUEUES`, the position from which a topic's messages are kept. A queue without
 * an entry keeps none before the log's start. A position beyond that start hides nothing yet.
 *
 * The start of all queues of `MARKERS_TOPIC` keeps each marker record, and the message that follows
 * it. A marker is also kept with a message of a queue that directly follows it.
 */
export type KeptStarts = Readonly<Record<string, number>>

/** Positions [first, end) of the log. */
export interface SegmentRange {
  readonly first: number
  readonly end: number
}

/** A segment for which each member has a file, once its log starts after the segment. */
export interface MovedSegment extends SegmentRange {
  /** Log time of its last entry, ms. */
  readonly lastTimeMs: number
  /** A store time that none of its messages exceeds, ms; -1 if it is unknown. */
  readonly storeMs: number
}

const STARTS_NAMESPACE = 'keptStarts'
const SEGMENTS_NAMESPACE = 'movedSegments'
/** By topic. */
export const KEPT_STARTS = new ValueMap(STARTS_NAMESPACE, jsonValues<KeptStarts>())
const SEGMENT_VALUES = numberLists<[end: number, lastTimeMs: number, storeMs: number]>()
/** By first position. */
const SEGMENTS = new ValueMap(SEGMENTS_NAMESPACE, SEGMENT_VALUES)

/** Returns false for the names under which messages of any topic are kept. */
export function isTopic(name: string): boolean {
  return name !== MARKERS_TOPIC && name !== LIGHT_QUEUES
}

/** Returns the name whose start keeps the messages of a topic or of a light message queue. */
export function ownerOf(name: string): string {
  return name.startsWith(LIGHT_QUEUES) ? (liteTopicOf(name)?.parent ?? LIGHT_QUEUES) : name
}

/** Returns the command that lists a segment. It must precede the segment's trim. */
export function listSegment({ first, end, lastTimeMs, storeMs }: MovedSegment): PutValue {
  return SEGMENTS.put(String(first), [end, lastTimeMs, storeMs])
}

/** Returns the command that makes all members delete the file of a segment. */
export function unlistSegment({ first }: SegmentRange): PutValue {
  return SEGMENTS.put(String(first), null)
}

/** Returns the index of the first of these ordered ranges that ends after a position. */
export function firstEndingAfter(ranges: readonly SegmentRange[], position: number): number {
  return partitionPoint(ranges.length, at => ranges[at]!.end <= position)
}

/** Returns the one of these ordered ranges that contains a position. */
export function rangeAt<Range extends SegmentRange>(
  ranges: readonly Range[],
  position: number
): Range | undefined {
  const range = ranges[firstEndingAfter(ranges, position)]
  return range !== undefined && range.first <= position ? range : undefined
}

/** The decoded values. */
export class KeptMessages {
  /** Changes with each value. It is local to this member. */
  version = 0
  /** By topic. An entry is replaced as a whole. */
  readonly starts: Map<string, KeptStarts>
  /** In log order. */
  readonly segments: MovedSegment[]

  /** Copies `other`, for work that outlasts an event loop tick. */
  constructor(other?: KeptMessages) {
    this.version = other?.version ?? 0
    this.starts = new Map(other?.starts)
    this.segments = [...(other?.segments ?? [])]
  }

  /** Returns the position from which a queue is kept; infinite if no trim spares it. */
  startOf(topic: string, queueId: number): number {
    const starts = this.starts.get(topic)
    const none = Number.POSITIVE_INFINITY
    return Math.min(starts?.[queueId] ?? none, starts?.[ALL_QUEUES] ?? none)
  }

  /** As `startOf`, for the oldest queue of a topic, or for a light message queue. */
  topicStart(topic: string): number {
    if (this.starts.size === 0) return Number.POSITIVE_INFINITY
    return Math.min(...Object.values(this.starts.get(ownerOf(topic)) ?? {}))
  }
}

export interface MovedView {
  readonly kept: KeptMessages
  /**
   * Returns the position before which the group has decided to delete all messages of a queue, from
   * the disks and from tiered storage. Without `queueId`: those of a topic or light message queue.
   */
  firstKept(topic: string, queueId?: number): number
}

export interface Needs extends ValueTables, TrimView {
  readonly kept: KeptMessages
}

export const movedTable = {
  create({ valueTable }): { readonly kept: KeptMessages } {
    const kept = new KeptMessages()
    valueTable.watch(STARTS_NAMESPACE, (topic, value) => {
      kept.version += 1
      if (value === null) kept.starts.delete(topic)
      else kept.starts.set(topic, JSON.parse(value))
    })
    valueTable.watch(SEGMENTS_NAMESPACE, (key, value) => {
      kept.version += 1
      const first = Number(key)
      const at = firstEndingAfter(kept.segments, first)
      if (kept.segments[at]?.first === first) kept.segments.splice(at, 1)
      if (value === null) return
      const [end, lastTimeMs, storeMs] = SEGMENT_VALUES.decode(value)
      kept.segments.splice(at, 0, { first, end, lastTimeMs, storeMs })
    })
    return { kept }
  },
  view: (tables): MovedView => ({
    kept: tables.kept,
    firstKept(topic, queueId) {
      const { kept } = tables
      const start = queueId === undefined ? kept.topicStart(topic) : kept.startOf(topic, queueId)
      return Math.min(start, tables.keptFrom(0))
    }
  }),
  topicDeleted: ({ valueTable }, topic) => valueTable.apply(KEPT_STARTS.put(topic, null))
} satisfies Table<Needs>
