/**
 * The clients' view of one topic while the cluster was disturbed, and the rules that it must obey.
 */

/** An acknowledged send. `sender` is a sequential sender to `queueId`. */
export interface Acknowledged {
  sender: number
  sequence: number
  queueId: number
  queueOffset: number
  /** Monotonic clock, ms. */
  atMs: number
}

/** A message as a consumer got it, or as it was read from the queue at the end. */
export interface Seen {
  queueId: number
  queueOffset: number
  /** `lane:sequence`, the message's body. */
  body: string
}

/** A group's committed offset as a broker reported it, in query order. */
export interface CommittedSample {
  queueId: number
  offset: number
}

export interface History {
  acknowledged: readonly Acknowledged[]
  /** Everything that lies in the queues at the end, each from its first offset on. */
  stored: readonly Seen[]
  delivered: readonly Seen[]
  committed: readonly CommittedSample[]
}

export interface Findings {
  /** Sentences; empty when all holds. */
  violations: string[]
  acknowledged: number
  stored: number
  delivered: number
  /** Stored more than once because a send was repeated: allowed, counted. */
  duplicates: number
}

/** How many violations of one kind are spelled out. */
const EXAMPLES_MAX = 5

export function check(history: History): Findings {
  const violations: string[] = []
  const report = (kind: string, found: string[]): void => {
    for (const text of found.slice(0, EXAMPLES_MAX)) violations.push(`${kind}: ${text}`)
    if (found.length > EXAMPLES_MAX) {
      violations.push(`${kind}: and ${found.length - EXAMPLES_MAX} more`)
    }
  }
  const positions = new Map<string, string>()
  for (const { queueId, queueOffset, body } of history.stored) {
    positions.set(`${queueId}@${queueOffset}`, body)
  }
  report('lost or changed', notWhereAcknowledged(history.acknowledged, positions))
  report('hole', holes(history.stored))
  report('out of order', outOfOrder(history.stored))
  report('delivered something else', deliveredOtherwise(history.delivered, positions))
  report('not delivered', notDelivered(history))
  report('committed offset fell', fallen(history.committed))
  return {
    violations,
    acknowledged: history.acknowledged.length,
    stored: history.stored.length,
    delivered: history.delivered.length,
    duplicates: history.stored.length - new Set(history.stored.map(seen => seen.body)).size
  }
}

function notWhereAcknowledged(
  acknowledged: readonly Acknowledged[],
  positions: ReadonlyMap<string, string>
): string[] {
  const found: string[] = []
  for (const { sender, sequence, queueId, queueOffset } of acknowledged) {
    const body = positions.get(`${queueId}@${queueOffset}`)
    if (body !== `${sender}:${sequence}`) {
      found.push(
        `${sender}:${sequence} was acknowledged at ${queueId}@${queueOffset}, where ${body ?? 'nothing'} lies`
      )
    }
  }
  return found
}

/**
 * Returns whether a queue that ended at `end` may continue at `offset`: with a new epoch (R-F2). That
 * skips an offset for each microsecond of the outage, which is far more than a test sends.
 */
export function isLeap(end: number, offset: number): boolean {
  return offset - end > 100_000
}

function holes(stored: readonly Seen[]): string[] {
  const next = new Map<number, number>()
  const found: string[] = []
  for (const { queueId, queueOffset } of stored) {
    const expected = next.get(queueId) ?? 0
    if (queueOffset !== expected && !isLeap(expected, queueOffset))
      found.push(`queue ${queueId}: ${queueOffset} follows ${expected - 1}`)
    next.set(queueId, queueOffset + 1)
  }
  return found
}

/**
 * A lane waits for each response, so the first copies of its messages have increasing offsets; a
 * retry may add a duplicate later.
 */
function outOfOrder(stored: readonly Seen[]): string[] {
  const highest = new Map<string, number>()
  const known = new Set<string>()
  const found: string[] = []
  for (const { queueId, queueOffset, body } of stored) {
    if (known.has(body)) continue
    known.add(body)
    const [sender = '', sequence = ''] = body.split(':')
    const before = highest.get(sender) ?? -1
    if (Number(sequence) < before)
      found.push(`${body} at ${queueId}@${queueOffset} stands behind ${sender}:${before}`)
    else highest.set(sender, Number(sequence))
  }
  return found
}

function deliveredOtherwise(
  delivered: readonly Seen[],
  positions: ReadonlyMap<string, string>
): string[] {
  const found: string[] = []
  for (const { queueId, queueOffset, body } of delivered) {
    const stored = positions.get(`${queueId}@${queueOffset}`)
    if (stored !== body)
      found.push(`${body} at ${queueId}@${queueOffset}, where ${stored ?? 'nothing'} lies`)
  }
  return found
}

function notDelivered({ stored, delivered }: History): string[] {
  const got = new Set(delivered.map(seen => seen.body))
  return stored
    .filter(seen => !got.has(seen.body))
    .map(seen => `${seen.body} at ${seen.queueId}@${seen.queueOffset}`)
}

function fallen(committed: readonly CommittedSample[]): string[] {
  const highest = new Map<number, number>()
  const found: string[] = []
  for (const { queueId, offset } of committed) {
    const before = highest.get(queueId) ?? -1
    if (offset < before) found.push(`queue ${queueId}: from ${before} to ${offset}`)
    highest.set(queueId, Math.max(before, offset))
  }
  return found
}

/**
 * Returns the longest gap in ms between two acknowledgements, the second of them after `fromMs`; 0
 * if there is none.
 */
export function longestGap(acknowledged: readonly Acknowledged[], fromMs: number): number {
  const times = acknowledged.map(({ atMs }) => atMs).sort((a, b) => a - b)
  let longest = 0
  for (const [at, time] of times.entries()) {
    if (at > 0 && time > fromMs) longest = Math.max(longest, time - times[at - 1]!)
  }
  return longest
}
