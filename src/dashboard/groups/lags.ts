import { ClientError, type ConsumeStats } from '../../client/index.ts'
import { lagOf } from '../overview.ts'
import type { BrokerLocation, ClusterSource } from '../source.ts'

/**
 * Returns a group's lag by topic at a broker group. Offsets cannot give that of a group that pops:
 * a pop moves them past running messages, and lite topics are not among them.
 */
export async function lagsAt(
  source: ClusterSource,
  location: BrokerLocation,
  group: string,
  offsets: ConsumeStats['offsetTable']
): Promise<Map<string, number>> {
  const lags = new Map<string, number>()
  for (const entry of offsets) {
    const [{ topic, brokerName }] = entry
    if (brokerName === location.broker) lags.set(topic, lagOf([entry]) + (lags.get(topic) ?? 0))
  }
  const open = await source.open(location.address)
  const isPopping = open?.groups.some(each => each.name === group && each.isPopping)
  try {
    const config = (await source.groups(location.address)).get(group)
    if (!isPopping && !config?.attributes.has('lite.bind.topic')) return lags
    const { backlogs } = await source.overview(location)
    for (const [topic, { lag }] of backlogs.get(group) ?? []) lags.set(topic, lag)
  } catch (error) {
    // The account of a team may not read the overview.
    if (!(error instanceof ClientError)) throw error
  }
  return lags
}
