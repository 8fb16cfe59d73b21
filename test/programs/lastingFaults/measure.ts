import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { longestGap } from '../chaos/availability.ts'
import { check, positionOf } from '../chaos/check.ts'
import { Consumers } from '../chaos/consumers.ts'
import { type HistoryEvent, sharedNowMs } from '../chaos/events.ts'
import { Producers } from '../chaos/producers.ts'
import { CONCURRENT_GROUP, LOOSE, ORDERED, pause, RULES } from '../chaos/topics.ts'
import { Cluster, type ClusterOptions } from './cluster.ts'
import type { Row } from './row.ts'

/** About 20 sends a second, so that several rows can run side by side. */
const RATE = { senderMs: 400, looseMs: 100 }
/** The fault begins after this many deliveries. */
const WARM_UP_DELIVERIES = 40

/** The clients' measurements during a fault. */
export interface Result {
  readonly acknowledged: number
  readonly failed: number
  /** Longest time without an acknowledgement. */
  readonly gapMs: number
  /** Longest time from a message's acknowledgement to its delivery. */
  readonly deliveryMs: number
  readonly elections: number
  readonly lost: number
  /** Violations of the guarantees, and nodes that ended by themselves. */
  readonly violations: readonly string[]
  readonly note: string
}

/** Runs a row on a new cluster, and leaves the history in its directory. Needs namespaces. */
export async function measure(
  row: Row,
  durationMs: number,
  options: Omit<ClusterOptions, 'settings'>
): Promise<Result> {
  const cluster = await Cluster.open({ ...options, settings: row.settings ?? [] })
  await cluster.members()
  await cluster.createTopics([ORDERED, LOOSE, ...(row.topics ?? [])])
  const prepared = await row.prepare(cluster)
  const events: HistoryEvent[] = []
  const recorder = { add: (event: HistoryEvent) => void events.push(event) }
  cluster.nodes.onLeader((client, term) =>
    recorder.add({ at: sharedNowMs(), client, op: 'leader', kind: 'ok', term })
  )
  const producers = new Producers(cluster.nameServers, recorder, RATE)
  const consumers = new Consumers(cluster.nameServers, recorder)
  await cluster.until('the routes', () => producers.open().then(() => true))
  await consumers.open()
  producers.start()
  await cluster.until('deliveries', async () => {
    const delivered = events.filter(({ client }) => client === CONCURRENT_GROUP)
    return delivered.length >= WARM_UP_DELIVERIES
  })

  const members = await cluster.members()
  const termBefore = await cluster.term()
  const startMs = sharedNowMs()
  const head = { client: 'conductor', op: 'fault', fault: row.name, number: 1 } as const
  recorder.add({ ...head, at: startMs, kind: 'start', nodes: members })
  const lasts = (): boolean => sharedNowMs() < startMs + durationMs
  let otherDeliveryMs = 0
  const delivered = (ms: number): void => {
    otherDeliveryMs = Math.max(otherDeliveryMs, ms)
  }
  const [note] = await Promise.all([prepared({ members, lasts, delivered }), pause(durationMs)])
  const endMs = sharedNowMs()
  const elections = (await cluster.term()) - termBefore
  await cluster.heal()
  recorder.add({ ...head, at: sharedNowMs(), kind: 'healed', nodes: members })

  const history = join(options.directory, 'history.ndjson')
  try {
    await producers.drain()
    await consumers.finish([ORDERED, LOOSE])
    await consumers.leave()
    await consumers.close()
  } finally {
    await writeFile(history, events.map(event => `${JSON.stringify(event)}\n`).join(''))
  }
  const { lost, violations } = check(events, RULES)
  for (const [node, words] of Object.entries(cluster.nodes.ended()))
    violations.push(`${node} ended by itself: ${words}`)
  await cluster.nodes.close()
  const figures = figuresOf(events, startMs, endMs)
  const deliveryMs = Math.max(figures.deliveryMs, otherDeliveryMs)
  return { ...figures, deliveryMs, elections, lost, violations, note: note ?? '' }
}

function figuresOf(
  events: readonly HistoryEvent[],
  startMs: number,
  endMs: number
): Pick<Result, 'acknowledged' | 'failed' | 'gapMs' | 'deliveryMs'> {
  const sends = events.filter(event => event.op === 'send')
  const during = sends.filter(({ at }) => at >= startMs && at <= endMs)
  const acknowledged = during.filter(({ kind }) => kind === 'ok')
  const deliveredMs = new Map<string, number>()
  for (const event of events.toReversed())
    if (event.op === 'deliver' && event.client === CONCURRENT_GROUP)
      deliveredMs.set(positionOf(event), event.at)
  const delaysMs = acknowledged.map(send => (deliveredMs.get(positionOf(send)) ?? endMs) - send.at)
  const times = sends.filter(({ kind }) => kind === 'ok').map(({ at }) => at)
  return {
    acknowledged: acknowledged.length,
    failed: during.filter(({ kind }) => kind === 'unknown').length,
    gapMs: longestGap(times, startMs, endMs),
    deliveryMs: Math.max(0, ...delaysMs)
  }
}
