import type { Clock, Logger, Timer } from '../../../platform/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { MetadataContext } from '../context.ts'
import { ChangeNotifier } from './changeNotifier.ts'
import { ConsumerTable } from './consumers.ts'
import { ProducerTable } from './producers.ts'

/** Time without a heartbeat after which a producer is dropped, ms, as in RocketMQ. */
const producerExpiryMs = 120_000
const scanPeriodMs = 10_000

type Needs = Pick<
  MetadataContext,
  'platform' | 'logger' | 'config' | 'limits' | 'groups' | 'consumers'
>

/** Creates the tables of connected clients, and the feature that updates them. */
export function clientTables(broker: Needs): {
  producers: ProducerTable
  consumers: ConsumerTable
  feature: Feature
} {
  const { platform, logger, config, limits: fair } = broker
  const { clock } = platform
  const notices = new ChangeNotifier(broker)
  const groupsMax = (): number => config.values.maxGroups
  const membersMax = (): number => config.values.maxClientsPerGroup
  const subscriptionsMax = (): number => config.values.maxSubscriptionsPerGroup
  const producers = new ProducerTable(clock, { fair, groupsMax, membersMax })
  const consumers = new ConsumerTable(
    clock,
    { fair, groupsMax, membersMax, subscriptionsMax },
    (group, reason) => notices.changed(group, reason)
  )
  const scan = (): void =>
    closeSilentClients(
      { clock, logger },
      { producers, consumers },
      config.values.channelExpiredTimeout
    )
  let timer: Timer | undefined
  const feature: Feature = {
    start() {
      timer = clock.every(scanPeriodMs, scan)
    },
    stop() {
      timer?.cancel()
      notices.stop()
    },
    roleChanged: ({ leaderId }) => notices.onLeaderChanged(leaderId),
    closed(connection) {
      producers.closed(connection)
      consumers.closed(connection)
    }
  }
  return { producers, consumers, feature }
}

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
