/** The sources from which a backfill reads: files of moved messages, and the bucket. */
import type { StoreContext } from '../context.ts'
import type { KeySink } from '../keys/keySink.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import { scanSegment } from '../moved/movedScan.ts'
import { belongsToQueue, type StoredMessageView } from '../storedMessageView.ts'
import { tagsHash } from '../tagsCode.ts'

/** The fields of a message that a consume queue needs. They are valid only during its visit. */
export interface OlderMessage {
  readonly topic: Uint8Array
  readonly queueId: number
  readonly queueOffset: number
  readonly physicalOffset: number
  readonly size: number
  readonly storeTimestamp: number
  readonly tagsHash: number
  /** Absent for a moved message, whose keys are indexed with its file. */
  addKeys?(sink: KeySink): void
}

/** Positions before the log's start, so few that the units of their messages fit into memory. */
export interface OlderRange extends SegmentRange {
  /** Whether it is in the bucket, which has all messages of the range, and their keys. */
  readonly isStored: boolean
  /** Visits the messages in log order, and awaits `pause` every few milliseconds. */
  read(visit: (message: OlderMessage) => void, pause: () => Promise<void>): Promise<void>
}

/**
 * Resolves to the last window of a moved file that begins before a position; null if there is none.
 * Rejects if the file is missing or damaged.
 */
export async function movedRangeBefore(
  { tables, movedFiles }: Pick<StoreContext, 'tables' | 'movedFiles'>,
  before: number
): Promise<OlderRange | null> {
  const segment = tables.kept.segments.findLast(({ first }) => first < before)
  if (segment === undefined) return null
  const end = Math.min(before, segment.end)
  const window = await movedFiles.use(segment, file => file.windowAt(end - 1))
  // The first window stands for the start of its segment, which saves a step for each file.
  const [windowFirst = 0, blocksAt = 0] = window ?? []
  const first = blocksAt === 0 ? segment.first : windowFirst
  return {
    first,
    end,
    isStored: false,
    async read(visit, pause) {
      const message = (view: StoredMessageView): void => {
        if (belongsToQueue(view.sysFlag)) visit(olderMessageOf(view))
      }
      await scanSegment(movedFiles, segment, { message, pause }, { first, end })
    }
  }
}

function olderMessageOf(view: StoredMessageView): OlderMessage {
  const { queueId, queueOffset, physicalOffset, size, storeTimestamp } = view
  const topic = view.bytes.subarray(view.topicStart, view.topicEnd)
  view.scanProperties()
  const hash = tagsHash(view)
  return { topic, queueId, queueOffset, physicalOffset, size, storeTimestamp, tagsHash: hash }
}
