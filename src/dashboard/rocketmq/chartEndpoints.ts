import { spanOf } from '../history/charts.ts'
import { seriesOf } from '../history/series.ts'
import { userTopics } from '../topics/topics.ts'
import type { ReadCall, Reads } from './endpoint.ts'

/**
 * A day's time series, as strings of the time in ms since 1970 and the values, separated by commas.
 */
export const CHART_READS: Reads = {
  'dashboard/broker.query': async call => {
    const { brokers } = await call.source.clusters()
    const names = [...brokers.keys()]
    const { times, series } = await read(call, names.map(seriesOf.brokerOut))
    return Object.fromEntries(
      names.map((name, at) => [
        `${name}:0`,
        times.map((ms, i) => `${ms},${series[at]![i]!.toFixed(5)}`)
      ])
    )
  },
  'dashboard/topic.query': async call => {
    const requested = call.of('topicName')
    if (requested !== '') return topicCurve(call, requested)
    const curves: Record<string, string[]> = {}
    for (const name of await userTopics(call.source)) curves[name] = await topicCurve(call, name)
    return curves
  },
  'dashboard/topicCurrent.query': async call => {
    const counts: string[] = []
    for (const name of await userTopics(call.source)) {
      const last = (await topicCurve(call, name)).at(-1)
      counts.push(`${name},${last?.split(',').at(-1) ?? 0}`)
    }
    return counts
  }
}

/** Returns the rate and the count since midnight of incoming and outgoing messages. */
async function topicCurve(call: ReadCall, topic: string): Promise<string[]> {
  const names = [seriesOf.topicIn(topic), seriesOf.topicOut(topic)]
  const { times, series, stepMs } = await read(call, names)
  const counts = [0, 0]
  return times.map((ms, i) => {
    const columns = series.map((values, at) => {
      counts[at]! += (values[i]! * stepMs) / 1000
      return `${values[i]!.toFixed(5)},${Math.round(counts[at]!)}`
    })
    return [ms, ...columns].join(',')
  })
}

async function read(
  { source, of }: ReadCall,
  names: readonly string[]
): Promise<{ times: number[]; series: number[][]; stepMs: number }> {
  const nowMs = source.clock.wallMs()
  // The default is today.
  const today = new Date(nowMs).toLocaleDateString('sv-SE')
  const { fromMs, toMs } = spanOf(
    { of: name => (name === 'day' ? of('date') || today : '') },
    nowMs
  )
  const found = await source.history.read(names, fromMs, toMs, nowMs)
  const { stepMs } = found
  return {
    times: (found.series[0] ?? []).map((_, i) => found.fromMs + i * stepMs),
    series: found.series.map(values => values.map(value => value ?? 0)),
    stepMs
  }
}
