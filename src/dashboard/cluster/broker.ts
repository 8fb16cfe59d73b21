import { z } from 'zod'
import { compareText } from '../../client/index.ts'
import { MEMORY_SHARES } from '../../platform/index.ts'
import { NotFoundError } from '../errors.ts'
import { matchesSearch, type PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'

const pairs = z.array(z.tuple([z.string(), z.string()]))

export const brokerResponse = z.object({
  address: z.string().describe('host:port'),
  cluster: z.string(),
  broker: z.string().describe('name of its broker group'),
  memory: z
    .array(z.object({ share: z.string(), usedBytes: z.number(), limitBytes: z.number() }))
    .describe(
      'shares of its memory; `process` is the whole process, `server/share` is of a gateway or proxy'
    ),
  settings: pairs.describe('names and values; secrets are hidden'),
  stats: pairs.describe("runtime statistics by RocketMQ's names")
})
export type BrokerDetails = z.output<typeof brokerResponse>

/** RocketMQ brokers include secrets in their settings. */
const IS_SECRET = /secret|password|credential|accessKey|AuthenticationUser/i

/**
 * Returns the settings and statistics whose names contain the field `q`. Rejects with NotFoundError
 * unless a name server knows the address, so that the console cannot be made to connect to other
 * servers (SSRF).
 */
export async function loadBroker(source: ClusterSource, query: PageQuery): Promise<BrokerDetails> {
  const { address, cluster, broker } = await memberAt(source, query.of('address'))
  const [config, stats] = await Promise.all([
    source.admin.brokers.config(address),
    source.runtimeStats(address)
  ])
  const sorted = (table: ReadonlyMap<string, string>): [string, string][] =>
    [...table]
      .filter(([name]) => matchesSearch(name, query))
      .map(([name, value]): [string, string] => [name, redactedValue(name, value)])
      .sort(([a], [b]) => compareText(a, b))
  return {
    address,
    cluster,
    broker,
    memory: memoryOf(stats),
    settings: sorted(config),
    stats: sorted(stats)
  }
}

function memoryOf(stats: ReadonlyMap<string, string>): BrokerDetails['memory'] {
  const reported = [...stats.keys()].flatMap(
    name => /^memoryUsedBytes_(.+\/.+)/.exec(name)?.[1] ?? []
  )
  return [...Object.keys(MEMORY_SHARES), 'process', ...reported]
    .map(share => ({
      share,
      usedBytes: Number(stats.get(`memoryUsedBytes_${share}`)),
      limitBytes: Number(stats.get(`memoryLimitBytes_${share}`))
    }))
    .filter(({ limitBytes }) => limitBytes > 0)
}

export function redactedValue(name: string, value: string): string {
  return value !== '' && IS_SECRET.test(name) ? '***' : value
}

/** Finds a registered member by address. Rejects with NotFoundError if there is none. */
export async function memberAt(
  source: ClusterSource,
  address: string
): Promise<{ address: string; cluster: string; broker: string }> {
  const { brokers } = await source.clusters()
  for (const { cluster, brokerName: broker, addresses } of brokers.values())
    if ([...addresses.values()].includes(address)) return { address, cluster, broker }
  throw new NotFoundError('No broker {0}', [address])
}
