import type { Timer } from '../../../platform/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { MetadataContext } from '../context.ts'
import { ChangeNotifier } from './changeNotifier.ts'
import { ConsumerTable } from './consumers.ts'
import { closeSilentClients, scanPeriodMs } from './housekeeping.ts'
import { ProducerTable } from './producers.ts'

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
