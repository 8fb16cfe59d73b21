import { RequestCode, ResponseCode } from '../../../protocol/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { Labels, MetricFamilies } from '../../core/families.ts'
import type { Histogram } from '../../core/stats/index.ts'

const requestNames = namesOf(RequestCode)
const responseNames = namesOf(ResponseCode)

/** Adds latencies and the load that causes them. One-way requests have no response time. */
export function requestMetrics({ stats, rates }: CoreContext, families: MetricFamilies): void {
  const histograms: [Labels, Histogram][] = []
  for (const { requestCode, responseCode, polled, histogram } of stats.latencies?.values() ?? [])
    histograms.push([
      {
        protocol_type: 'remoting',
        request_code: requestNames.get(requestCode) ?? String(requestCode),
        response_code: responseNames.get(responseCode) ?? String(responseCode),
        is_long_polling: String(polled),
        result: 'success'
      },
      histogram
    ])
  families.histogram('rocketmq_rpc_latency_milliseconds', 'Response time', histograms)
  families.histogram('ledgermq_delivery_latency_milliseconds', 'Time from store to delivery', [
    [{}, stats.deliveryLatency]
  ])
  families.gauge(
    'ledgermq_event_loop_utilization_ratio',
    "Busy fraction of the broker's thread in the last 10 s",
    rates.utilization()[0]
  )
}

function namesOf(codes: Readonly<Record<string, number>>): Map<number, string> {
  return new Map(Object.entries(codes).map(([name, code]) => [code, name.toLowerCase()]))
}
