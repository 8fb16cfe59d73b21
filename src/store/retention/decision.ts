/**
 * Decides what is kept of each queue, and whose sends are rejected. These are pure functions of the
 * facts that survey.ts gathers.
 *
 * The messages of a queue fall into four parts, from the oldest on:
 *
 *    start          expiredEnd       idleEnd            owedFrom
 *      |  expired      |  idle          |  departed        |  owed ...
 *
 * Expired messages always go. Idle ones are unexpired, and owed to nobody. Departed ones are owed
 * only to readers that have left. Owed ones are never deleted.
 */

/** A topic's sends are rejected when it owes this many times the space that all debts leave. */
export const DEBT_FACTOR = 8
/** A topic that owes less is never rejected: its consumers merely have messages in flight. */
const DEBT_BYTES_MIN = 1024 * 1024

/** Log positions, in ascending order. One is infinite if the parts from it on are empty. */
export interface QueueMarks {
  readonly start: number
  readonly expiredEnd: number
  readonly idleEnd: number
  readonly owedFrom: number
}

/** The bytes of each part, summed over a topic's queues. */
export interface TopicBytes {
  readonly topic: string
  /** Whether it has or had a reader. Its idle messages are then consumed ones. */
  readonly hasReader: boolean
  readonly expired: number
  readonly idle: number
  readonly departed: number
  readonly owed: number
}

/** The last part that a topic gives up for space. */
export type Sacrifice = 'idle' | 'departed'

export interface Shortage {
  readonly neededBytes: number
  /** Size of the log, without the moved messages. */
  readonly logBytes: number
  /** Bytes of the log that no queue needs, such as headers, commands and deleted topics. */
  readonly unusedBytes: number
}

/** Returns the marks of a queue. Each argument is the first position of such a message. */
export function marksOf(
  start: number,
  unexpired: number,
  departed: number,
  owed: number
): QueueMarks {
  const owedFrom = Math.max(start, owed)
  const idleEnd = Math.min(owedFrom, Math.max(start, departed))
  return { start, expiredEnd: Math.min(idleEnd, Math.max(start, unexpired)), idleEnd, owedFrom }
}

/**
 * Returns the topics that give up messages when space runs short: those with consumed messages,
 * then those that have never had a reader, and last the debts of readers that have left. A later
 * class is touched only if all of the earlier ones is not enough.
 */
export function chooseSacrifices(
  topics: readonly TopicBytes[],
  { neededBytes, logBytes, unusedBytes }: Shortage
): Map<string, Sacrifice> {
  const classes: [part: Sacrifice, bytesOf: (topic: TopicBytes) => number, free: number][] = [
    // To reach a few unused bytes, all other messages would have to be moved.
    [
      'idle',
      t => t.expired + (t.hasReader ? t.idle : 0),
      2 * unusedBytes >= logBytes ? unusedBytes : 0
    ],
    // That is still better than deleting a debt.
    ['idle', t => (t.hasReader ? 0 : t.idle), unusedBytes],
    ['departed', t => t.departed, 0]
  ]
  const chosen = new Map<string, Sacrifice>()
  let missingBytes = neededBytes
  for (const [at, [part, bytesOf, freeBytes]] of classes.entries()) {
    const sizes = topics.map((topic): Size => [topic, bytesOf(topic)])
    const total = sizes.reduce((sum, [, bytes]) => sum + bytes, 0)
    const isEnough = total + freeBytes >= missingBytes
    // A topic without a reader is in the first class only with its expired messages.
    for (const [{ topic, hasReader }, bytes] of isEnough ? largest(sizes, missingBytes) : sizes)
      if (bytes > 0 && (at > 0 || hasReader)) chosen.set(topic, part)
    if (isEnough) break
    missingBytes -= total
  }
  return chosen
}

type Size = readonly [topic: TopicBytes, bytes: number]

/**
 * Returns the largest topics. They include all that are at least half as large as the first, so
 * similar topics shrink together. They have at least half of the class's bytes, because what the
 * others keep must be moved.
 */
function largest(sizes: readonly Size[], neededBytes: number): Size[] {
  const sorted = sizes.toSorted((a, b) => b[1] - a[1])
  const total = sorted.reduce((sum, [, bytes]) => sum + bytes, 0)
  const chosen: Size[] = []
  let sum = 0
  for (const size of sorted) {
    if (sum >= Math.max(neededBytes, total / 2) && size[1] < sorted[0]![1] / 2) break
    chosen.push(size)
    sum += size[1]
  }
  return chosen
}

/** Returns the position from which a queue is kept if its sacrifice is deleted before `cut`. */
export function keptFrom(marks: QueueMarks, sacrifice: Sacrifice | undefined, cut: number): number {
  if (sacrifice === undefined) return marks.expiredEnd
  const end = sacrifice === 'idle' ? marks.idleEnd : marks.owedFrom
  return Math.max(marks.expiredEnd, Math.min(cut, end))
}

/**
 * Returns by how many bytes each topic's debt may still grow before its sends are rejected; 0 or
 * less if they are. A single backlog gets 8/9 of `capacityBytes`, the next one 8/9 of the rest, and
 * so on. So the topics without a debt always have space.
 */
export function debtHeadroom(
  topics: readonly TopicBytes[],
  capacityBytes: number
): Map<string, number> {
  const freeBytes = topics.reduce((left, { owed }) => left - owed, capacityBytes)
  const headroomOf = (owed: number): number =>
    Math.max(DEBT_BYTES_MIN - owed, (DEBT_FACTOR * freeBytes - owed) / (DEBT_FACTOR + 1))
  return new Map(topics.map(({ topic, owed }) => [topic, headroomOf(owed)]))
}
