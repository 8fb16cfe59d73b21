import type { Logger } from '../logger.ts'
import { reasonOf } from '../logging/reasonOf.ts'
import type { Listener } from '../network.ts'
import { Mutex } from '../time/mutex.ts'
import { serveText, type TextServerOptions } from './textServer.ts'

const TEXT_FORMAT = 'text/plain; version=0.0.4; charset=utf-8'

/**
 * A value of a metric family. `metricName` is set if it differs from the family's (`…_bucket`,
 * `…_sum`, `…_count` of a histogram).
 */
export interface MetricValue {
  readonly metricName?: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface MetricFamily {
  readonly name: string
  readonly help: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly values: readonly MetricValue[]
}

export interface MetricsServerOptions extends Omit<TextServerOptions, 'handle'> {
  readonly logger: Logger
  /** Labels of the process' own metrics: processor time, memory, stalls of the event loop. */
  readonly processLabels?: Readonly<Record<string, string>>
  /** Called for each request, one at a time. */
  readonly collect: () => Promise<readonly MetricFamily[]>
}

/**
 * Serves `/metrics` in Prometheus' text format 0.0.4: the collected families, and the metrics of
 * the process. Rejects with the system error (EADDRINUSE, EACCES …).
 */
export async function serveMetrics(options: MetricsServerOptions): Promise<Listener> {
  const { AggregatorRegistry, collectDefaultMetrics, Registry } = await import('prom-client')
  const ofProcess = new Registry()
  collectDefaultMetrics({ register: ofProcess, labels: options.processLabels ?? {} })
  const text = async (): Promise<string> => {
    const families = await options.collect()
    const own = AggregatorRegistry.aggregate([
      families.map(family => ({ ...family, aggregator: 'first' }))
    ])
    return `${await own.metrics()}\n${await ofProcess.metrics()}`
  }
  const mutex = new Mutex()
  const collectExclusively = (): Promise<string> =>
    mutex.run(text).catch((error: unknown) => {
      options.logger.warn('LMQ7032: Collecting metrics failed', { reason: reasonOf(error) })
      throw error
    })
  return serveText({
    host: options.host,
    port: options.port,
    protectedMode: options.protectedMode,
    handle: async path =>
      path === '/metrics' || path === '/'
        ? { status: 200, body: await collectExclusively(), type: TEXT_FORMAT }
        : null
  })
}
