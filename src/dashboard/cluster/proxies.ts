import { z } from 'zod'
import { ClientError } from '../../client/index.ts'
import { RequestCode } from '../../protocol/index.ts'
import { failureResponse, NO_FAILURE } from '../failures.ts'
import type { ClusterSource } from '../source.ts'

export const proxyRow = failureResponse.extend({
  address: z.string().describe("host:port of the proxy's port for remoting clients"),
  answerMs: z.number().nullable().describe('response time; null if it did not respond')
})
export type ProxyRow = z.output<typeof proxyRow>

/** Probes the configured proxies, which no name server knows. */
export function loadProxies(source: ClusterSource): Promise<ProxyRow[]> {
  return Promise.all(source.proxies.map(address => probeProxy(source, address)))
}

async function probeProxy(
  { admin, clock, sources }: ClusterSource,
  address: string
): Promise<ProxyRow> {
  const startMs = clock.monotonicMs()
  try {
    await admin.caller.request(address, RequestCode.GET_BROKER_CLUSTER_INFO)
  } catch (error) {
    // RocketMQ proxies reject this request, which still shows that they are up.
    const isRejection = error instanceof ClientError && error.code === 'REFUSED'
    if (!isRejection) return { address, answerMs: null, ...(await sources.explain(error)) }
  }
  return { address, answerMs: clock.monotonicMs() - startMs, ...NO_FAILURE }
}
