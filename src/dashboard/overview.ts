/** The figures of all topics and groups of a broker group, which the lists and charts share. */
import { nullOn } from '../admin/index.ts'
import type { Admin } from '../client/index.ts'
import { type Clock, getOrInsert } from '../platform/index.ts'
import {
  type ConsumeStatsList,
  DLQ_PREFIX,
  diffOf,
  type OffsetWrapper,
  Overview,
  RequestCode,
  ResponseCode
} from '../protocol/index.ts'

/** Timeout of requests about all groups, ms. */
const TIMEOUT_MS = 15_000

export interface BrokerOverview extends Overview {
  /** Whether it has only lags and read rates, as from RocketMQ. */
  readonly isLagOnly: boolean
  /** The lag of each group that has one. */
  readonly lags: ReadonlyMap<string, number>
  /** Monotonic time of the request, ms. */
  readonly atMs: number
}

/** Queries the broker at `host:port`. Rejects with ClientError. */
export async function queryOverview(
  admin: Admin,
  clock: Clock,
  address: string
): Promise<BrokerOverview> {
  const atMs = clock.monotonicMs()
  const full = await admin.requester.caller
    .request(address, RequestCode.GET_OVERVIEW, {}, { timeoutMs: TIMEOUT_MS })
    .then(({ body }) => Overview.decode(body))
    // With access control, an unknown request may be denied instead.
    .catch(nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION))
  const overview = full ?? fromOffsets(await admin.brokers.consumeSums(address, TIMEOUT_MS))
  const lags = new Map<string, number>()
  for (const [group, topics] of overview.backlogs)
    for (const { lag } of topics.values())
      if (lag > 0) lags.set(group, lag + (lags.get(group) ?? 0))
  return { ...overview, isLagOnly: full === null, lags, atMs }
}

function fromOffsets({ consumeStatsList }: ConsumeStatsList): Overview {
  const overview = Overview.of()
  for (const [group, topics] of consumeStatsList.flatMap(part => [...part]))
    for (const { offsetTable, consumeTps } of topics) {
      const topic = offsetTable[0]?.[0].topic
      if (topic === undefined) continue
      const backlog = { lag: lagOf(offsetTable), getTps: consumeTps }
      getOrInsert(overview.backlogs, group, () => new Map()).set(topic, backlog)
    }
  return overview
}

/**
 * Returns the number of messages that are not consumed yet. Dead letters are excluded; a group has
 * offsets in that topic if some were resent.
 */
export function lagOf(
  offsets: Iterable<readonly [{ readonly topic: string }, OffsetWrapper]>
): number {
  let lag = 0
  for (const [{ topic }, offset] of offsets)
    if (!topic.startsWith(DLQ_PREFIX)) lag += Math.max(0, diffOf(offset))
  return lag
}
