import { type Gap, QueueGaps } from '../../../src/protocol/index.ts'
import { check, type Findings, isLeap, type Seen } from '../chaos/history.ts'
import type { History, TimedAcknowledged } from './history.ts'
import { checkQueue, checkRegister, type Operation, type QueueCall } from './linear.ts'
import type { Workload } from './workload.ts'

/** Checks of the clients' histories, run at the end. Each returns sentences. */

export interface Losses {
  /** Acknowledgements of these times may be gone: ASYNC_FLUSH and a power loss of all. */
  readonly lossesMs: readonly { readonly fromMs: number; readonly toMs: number }[]
  /** A consumer's one-way commit may have arrived after a later one. */
  readonly mayOvertake: boolean
}

/** A response that was in flight at the power loss arrives a little later. */
const RESPONSE_MS = 5_000

export function mayBeLost(
  { callMs, returnMs }: Pick<TimedAcknowledged, 'callMs' | 'returnMs'>,
  { lossesMs }: Losses
): boolean {
  return lossesMs.some(({ fromMs, toMs }) => returnMs >= fromMs && callMs <= toMs + RESPONSE_MS)
}

/** The log check: nothing lost, changed, out of order or with holes; everything delivered. */
export function checkMessages(
  history: History,
  stored: readonly Seen[],
  /** Messages that `cleanFileForciblyEnable` has deleted, which need not be delivered. */
  trimmed: readonly Seen[],
  losses: Losses
): Findings {
  const { acknowledged, delivered, committed } = history
  if (losses.lossesMs.length === 0) {
    const samples = losses.mayOvertake ? [] : committed
    return check({
      acknowledged,
      stored,
      delivered: [...delivered, ...trimmed],
      committed: samples
    })
  }
  // Messages delivered and then lost are not there any more. Others may have their offsets.
  const kept = acknowledged.filter(one => !mayBeLost(one, losses))
  return check({ acknowledged: kept, stored, delivered: stored, committed: [] })
}

/** Sends and questions for a queue's end, in one order that agrees with the clock. */
export function checkQueues(
  history: History,
  stored: readonly Seen[],
  { lossesMs }: Losses
): string[] {
  if (lossesMs.length > 0) return []
  const responses = new Map(
    history.acknowledged.map(one => [`${one.queueId}@${one.queueOffset}`, one] as const)
  )
  const queues = new Map<number, Operation<QueueCall>[]>()
  for (const [queueId, ends] of history.ends) queues.set(queueId, [...ends])
  for (const { queueId, queueOffset: offset, body } of stored) {
    const response = responses.get(`${queueId}@${offset}`)
    // A retried send leaves duplicates that were never acknowledged.
    const callMs = response?.callMs ?? history.triedMs.get(body) ?? 0
    const operations = queues.get(queueId) ?? []
    queues.set(queueId, operations)
    operations.push({
      callMs,
      returnMs: response?.returnMs ?? null,
      call: { kind: 'send', offset }
    })
  }
  const found: string[] = []
  for (const [queueId, operations] of queues) {
    const contradiction = checkQueue(withoutGaps(operations))
    if (contradiction !== null) {
      found.push(`queue ${queueId} is not linearizable: ${contradiction}`)
    }
  }
  return found
}

/** Renumbers the calls as if the queue had not leapt at the start of epochs. */
function withoutGaps(operations: readonly Operation<QueueCall>[]): Operation<QueueCall>[] {
  const sent = operations.filter(({ call }) => call.kind === 'send').map(({ call }) => call.offset)
  const leaps = sent
    .sort((a, b) => a - b)
    .map((offset, at): Gap => [(sent[at - 1] ?? -1) + 1, offset])
    .filter(gap => isLeap(...gap))
  const gaps = new QueueGaps(leaps)
  return operations.map(({ call, ...times }) => ({
    ...times,
    call: { ...call, offset: gaps.unitOf(call.offset) }
  }))
}

export function checkRegisters({ registers }: History, { lossesMs }: Losses): string[] {
  if (lossesMs.length > 0) return []
  const found: string[] = []
  for (const [queueId, operations] of registers) {
    if (checkRegister(operations) !== 'not linearizable') continue
    found.push(
      `the stored offset of queue ${queueId} is not linearizable: ${JSON.stringify(operations.slice(-20))}`
    )
  }
  return found
}

/** Committed ones are all there, each as often as it was stored at most, and no other is. */
export function checkTransactions(
  workload: Workload,
  history: History,
  visible: readonly string[],
  /** How often each was stored in doubt: a repeated send leaves more than one. */
  halves: ReadonlyMap<string, number>,
  { lossesMs }: Losses
): string[] {
  const counts = new Map<string, number>()
  for (const body of visible) counts.set(body, (counts.get(body) ?? 0) + 1)
  const found: string[] = []
  for (const [body, count] of counts) {
    const verdict = workload.transactions.get(body)
    if (verdict === undefined) found.push(`${body} was sent by nobody and is delivered`)
    else if (verdict !== 'commit') found.push(`${body} was rolled back and is delivered`)
    else if (count > (halves.get(body) ?? 0)) {
      found.push(
        `${body} is delivered ${count} times, stored in doubt ${halves.get(body) ?? 0} times`
      )
    }
  }
  if (lossesMs.length > 0) return found
  for (const body of missingTransactions(workload, history, counts)) {
    found.push(`${body} was committed and is not delivered`)
  }
  return found
}

export function missingTransactions(
  { transactions }: Workload,
  { transactionsAcknowledged }: History,
  visible: { has(body: string): boolean }
): string[] {
  return transactionsAcknowledged.filter(
    body => transactions.get(body) === 'commit' && !visible.has(body)
  )
}

/** Checks that each read at an old offset returned the message that is stored there. */
export function checkRereads(
  { reread }: History,
  stored: readonly Seen[],
  { lossesMs }: Losses
): string[] {
  const bodies = new Map(stored.map(one => [`${one.queueId}@${one.queueOffset}`, one.body]))
  return reread.flatMap(({ queueId, queueOffset, body }) => {
    const position = `${queueId}@${queueOffset}`
    const isRight =
      lossesMs.length > 0 ? !body.startsWith('damaged') : bodies.get(position) === body
    return isRight ? [] : [`a read of ${position} returned ${body}, not ${bodies.get(position)}`]
  })
}
