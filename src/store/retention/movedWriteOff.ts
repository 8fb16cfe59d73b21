/**
 * Replaces a file of moved messages that no member has intact with the messages that are readable
 * in any member's copy (R-S7). The leader does so, and the others then repair their files from its.
 */
import { endOfTick, getOrInsert } from '../../platform/index.ts'
import type { StoreContext } from '../context.ts'
import { KeptMessages, type SegmentRange } from '../metadata/moved.ts'
import { offsetsKey } from '../metadata/offsets.ts'
import { putSalvaged } from '../metadata/salvaged.ts'
import { MovedDamagedError, type MovedVisitor, movedFileName } from '../moved/movedFile.ts'
import { type DamagedCopy, salvage } from '../moved/salvage.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { Lookups } from '../read/lookups.ts'
import type { ReadableQueues } from '../read/readableQueues.ts'
import type { MovedRepair } from '../repair/movedRepair.ts'
import { belongsToQueue, type StoredMessageView } from '../storedMessageView.ts'
import type { Loss, WriteOffPlan } from './losses.ts'
import type { Mover } from './mover.ts'

export interface MovedWriteOffHost extends StoreContext {
  readonly readable: ReadableQueues
  readonly lookups: Lookups
  readonly mover: Mover
  readonly movedRepair: MovedRepair
}

/** Queue offsets [from, to). */
type Offsets = [from: number, to: number]

/**
 * Resolves to what the write-off of a file loses. `commit` records that before the file is
 * replaced; without it, nothing changes. Rejects with UnknownCopyError, or with the error of
 * `commit` or of the disk.
 */
export async function writeOffMoved(
  host: MovedWriteOffHost,
  segment: SegmentRange,
  commit: ((plan: WriteOffPlan) => Promise<unknown>) | null
): Promise<WriteOffPlan> {
  const { tables, mover, movedRepair } = host
  const kept = new KeptMessages(tables.kept)
  const found = new FoundOffsets(host)
  let plan: WriteOffPlan | undefined
  const scan = async (visitor: MovedVisitor): Promise<void> => {
    const message = (view: StoredMessageView): void => {
      found.add(view)
      visitor.message(view)
    }
    await salvage(segment, await copiesOf(host, segment), { ...visitor, message })
    plan = await planOf(host, segment, found)
    await commit?.(plan)
  }
  if (commit === null) await scan({ message: () => {}, pause: () => endOfTick(host.clock) })
  else await mover.write(segment, kept, scan).then(() => movedRepair.replaced())
  return plan!
}

/** A member may have more of a file than is known here. */
export class UnknownCopyError extends Error {
  override readonly name = 'UnknownCopyError'
  readonly memberId: string

  constructor(memberId: string, reason: string) {
    super(reason)
    this.memberId = memberId
  }
}

async function copiesOf(host: MovedWriteOffHost, segment: SegmentRange): Promise<DamagedCopy[]> {
  const { node, movedFiles } = host
  const { members, selfId } = node().status()
  const own = movedFiles.at(segment.first)
  const copies: DamagedCopy[] = []
  if (own !== undefined)
    copies.push({ bytes: own.bytes, read: (at, length) => movedFiles.bytesOf(own, at, length) })
  for (const id of new Set(members.map(member => member.id))) {
    const copy = id === selfId ? null : await copyAt(host, id, segment)
    if (copy !== null) copies.push(copy)
  }
  return copies
}

/** Resolves to null if the member has no file. Rejects, as its reads do, if that is unknown. */
async function copyAt(
  { node }: MovedWriteOffHost,
  id: string,
  segment: SegmentRange
): Promise<DamagedCopy | null> {
  const name = movedFileName(segment)
  const fetch = async (offset: number, length: number) => {
    const part = { name, offset, length, mayBeDamaged: true }
    const chunk = (await node().fetchMoved?.(id, part)) ?? 'noReply'
    if (chunk !== 'noReply') return chunk
    throw new UnknownCopyError(id, 'it does not reply, or has not moved these messages yet')
  }
  const first = await fetch(0, 1)
  if (first === 'gone') return null
  const read = async (at: number, length: number): Promise<Buffer> => {
    const pieces: Buffer[] = []
    for (let done = 0; done < length; done += pieces.at(-1)!.length) {
      const chunk = await fetch(at + done, length - done)
      if (chunk === 'gone') throw new MovedDamagedError(segment, `cannot be read at ${id}`)
      if (chunk.fileBytes !== first.fileBytes)
        throw new UnknownCopyError(id, 'its file has changed')
      pieces.push(chunk.bytes)
    }
    return Buffer.concat(pieces)
  }
  return { bytes: first.fileBytes, read }
}

/** The offsets of the salvaged messages, as runs of consecutive ones. */
class FoundOffsets {
  readonly #host: MovedWriteOffHost
  readonly #runs = new Map<ConsumeQueue, Offsets[]>()

  constructor(host: MovedWriteOffHost) {
    this.#host = host
  }

  /** Call it in log order. */
  add(view: StoredMessageView): void {
    const { queues, tables } = this.#host
    const { queueOffset } = view
    const queue = queues.findByBytes(view.bytes, view.topicStart, view.topicEnd, view.queueId)
    if (queue === null || !belongsToQueue(view.sysFlag)) return
    if (view.physicalOffset < tables.topicEpochs.startOf(queue.topic)) return
    const runs = getOrInsert(this.#runs, queue, () => [])
    const last = runs.at(-1)
    if (last?.[1] === queueOffset) last[1] += 1
    else runs.push([queueOffset, queueOffset + 1])
  }

  /** Returns the offsets from a queue's first salvaged message to its last. */
  spanOf(queue: ConsumeQueue): Offsets {
    const runs = this.#runs.get(queue)
    return runs === undefined ? [0, 0] : [runs[0]![0], runs.at(-1)![1]]
  }

  /** Returns the parts of a range that were not salvaged. */
  holesIn(queue: ConsumeQueue, [from, to]: Offsets): Offsets[] {
    const holes: Offsets[] = []
    let next = from
    for (const [first, end] of [...(this.#runs.get(queue) ?? []), [to, to] as const]) {
      if (next < Math.min(first, to)) holes.push([next, Math.min(first, to)])
      next = Math.max(next, end)
    }
    return holes
  }
}

async function planOf(
  host: MovedWriteOffHost,
  segment: SegmentRange,
  found: FoundOffsets
): Promise<WriteOffPlan> {
  const { tables, queues, readable, lookups } = host
  const messages = new Map<string, number>()
  const losses: Loss[] = []
  const uncounted = new Set<string>()
  for (const queue of [...queues.all()]) {
    const { topic, queueId } = queue
    const start = Math.max(segment.first, tables.kept.startOf(topic, queueId))
    if (start >= segment.end) continue
    // The units may be damaged or not built yet, and their rebuild waits for this very file.
    const expected = await Promise.all([
      lookups.offsetByPosition(topic, queueId, start),
      lookups.offsetByPosition(topic, queueId, segment.end)
    ]).catch(() => null)
    if (expected === null) uncounted.add(topic)
    const holes = found.holesIn(queue, expected ?? found.spanOf(queue))
    const countFrom = (offset: number): number =>
      holes
        .filter(([, to]) => to > offset)
        .reduce(
          (sum, [from, to]) => sum + readable.count(topic, queueId, Math.max(from, offset), to),
          0
        )
    if (countFrom(0) === 0) continue
    messages.set(topic, (messages.get(topic) ?? 0) + countFrom(0))
    losses.push(...lossesIn(host, queue, holes, countFrom))
  }
  return { command: putSalvaged(tables, segment), messages, losses, uncounted }
}

/** Returns the lost messages that a group has not consumed; all, if the topic has no group. */
function lossesIn(
  { tables }: MovedWriteOffHost,
  { topic, queueId }: ConsumeQueue,
  holes: readonly Offsets[],
  countFrom: (offset: number) => number
): Loss[] {
  const prefix = offsetsKey(topic, '')
  const readers = [...tables.offsets.keys()]
    .filter(key => key.startsWith(prefix))
    .map(key => key.slice(prefix.length))
  const unreadBy = (group: string): number =>
    countFrom(tables.consumerOffset(group, topic, queueId))
  const groups = readers.filter(group => unreadBy(group) > 0)
  const messages = readers.length === 0 ? countFrom(0) : Math.max(...readers.map(unreadBy))
  const losses: Loss[] = [{ cause: 'damaged', topic, groups, messages }]
  const isLost = (offset: number): boolean =>
    holes.some(([from, to]) => offset >= from && offset < to)
  for (const pop of tables.collect('unacknowledged').flat()) {
    if (pop.topic !== topic || pop.queueId !== queueId) continue
    const { length } = pop.remainingOffsets().filter(isLost)
    losses.push({ cause: 'damaged', topic, groups: [pop.group], messages: length })
  }
  return losses.filter(loss => loss.messages > 0)
}
