import type { Broker } from '../../broker/index.ts'
import { type Logger, reasonOf, serveMetrics } from '../../platform/index.ts'

/**
 * Starts the exporter that `metricsExporterType` selects. If that fails, the broker still serves
 * and logs the reason.
 */
export async function startMetrics(
  broker: Broker,
  logger: Logger
): Promise<{ close(): Promise<void> } | null> {
  const { values, settings } = broker.config
  const type = values.metricsExporterType
  if (type === 'DISABLE') return null
  if (type !== 'PROM') {
    logger.warn(`LMQ7009: Not supported: metricsExporterType=${type}. Use PROM.`)
    return null
  }
  const host = values.metricsPromExporterHost || settings.publicHost
  const port = values.metricsPromExporterPort
  try {
    const server = await serveMetrics({
      host,
      port,
      logger,
      processLabels: {
        cluster: settings.clusterName,
        node_type: 'broker',
        node_id: settings.brokerName
      },
      collect: () => broker.metrics()
    })
    logger.info('Prometheus metrics enabled', { url: `http://${host}:${server.port}/metrics` })
    return server
  } catch (error) {
    const reason = reasonOf(error)
    logger.error('LMQ7010: Metrics disabled: cannot listen on their port', { host, port, reason })
    return null
  }
}
