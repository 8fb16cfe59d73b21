import { type Broker, UNROUTABLE_HOST } from '../../broker/index.ts'
import { type Logger, reasonOf, serveMetrics } from '../../platform/index.ts'

/**
 * Returns the default of `metricsPromExporterHost`: `brokerIP1`, as in RocketMQ, if Prometheus can
 * mean no other address. Behind NAT, or with another host in `dLegerPeers`, it is `bindAddress`.
 */
async function defaultHost({ config, platform: { network } }: Broker): Promise<string> {
  const { publicHost, listenHost, peers, selfId } = config.settings
  const { host } = peers.find(({ id }) => id === selfId)!
  if (host !== publicHost && !UNROUTABLE_HOST.test(host)) return listenHost
  if (UNROUTABLE_HOST.test(publicHost)) return publicHost
  const address = await network.addressOf(publicHost).catch(() => '')
  const isOwn = network.hostAddresses().includes(address) && !UNROUTABLE_HOST.test(address)
  return isOwn ? address : listenHost
}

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
  const host = values.metricsPromExporterHost || (await defaultHost(broker))
  const port = values.metricsPromExporterPort
  try {
    const server = await serveMetrics({
      host: host === '0.0.0.0' ? undefined : host,
      port,
      // An operator who names an address for the metrics means them to be read there.
      protectedMode: values.metricsPromExporterHost === '' ? broker.protectedMode : undefined,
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
