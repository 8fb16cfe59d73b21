import type { Clock, Logger } from '../../../platform/index.ts'
import type { ConsumerTable } from './consumers.ts'
import type { ProducerTable } from './producers.ts'

/** Time without a heartbeat after which a producer is dropped, ms, as in RocketMQ. */
const producerExpiryMs = 120_000
export const scanPeriodMs = 10_000

/** Closes the connections of silent clients, which ends their registrations. */
export function closeSilentClients(
  { clock, logger }: { clock: Clock; logger: Logger },
  { producers, consumers }: { producers: ProducerTable; consumers: ConsumerTable },
  consumerExpiryMs: number
): void {
  const nowMs = clock.monotonicMs()
  for (const client of [
    ...producers.clients.silentSince(nowMs - producerExpiryMs),
    ...consumers.clients.silentSince(nowMs - consumerExpiryMs)
  ]) {
    if (client.connection.closed) continue
    const silentMs = Math.round(nowMs - client.lastHeartbeatMs)
    logger.info('Client closed: no heartbeat', {
      clientId: client.clientId,
      address: client.connection.remoteAddress,
      silentMs
    })
    client.connection.close(`no heartbeat for ${silentMs} ms`)
  }
}
