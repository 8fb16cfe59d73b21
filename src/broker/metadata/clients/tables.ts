import type { Feature } from '../../core/feature.ts'
import type { MetadataContext } from '../context.ts'
import { ChangeNotifier } from './changeNotifier.ts'
import { ConsumerTable } from './consumers.ts'
import { ClientHousekeeping } from './housekeeping.ts'
import { ProducerTable } from './producers.ts'

type Needs = Pick<MetadataContext, 'platform' | 'logger' | 'config' | 'limits' | 'groups'>

/** Creates the tables of connected clients, and the feature that updates them. */
export function clientTables({
  platform: { clock },
  logger,
  config,
  limits: fair,
  groups
}: Needs): { producers: ProducerTable; consumers: ConsumerTable; feature: Feature } {
  const notices = new ChangeNotifier(clock, config, groups)
  const groupsMax = (): number => config.values.maxGroups
  const membersMax = (): number => config.values.maxClientsPerGroup
  const subscriptionsMax = (): number => config.values.maxSubscriptionsPerGroup
  const producers = new ProducerTable(clock, { fair, groupsMax, membersMax })
  const consumers: ConsumerTable = new ConsumerTable(
    clock,
    { fair, groupsMax, membersMax, subscriptionsMax },
    (group, reason) => notices.changed(group, reason, () => consumers)
  )
  const expiredMs = (): number => config.values.channelExpiredTimeout
  const housekeeping = new ClientHousekeeping(clock, logger, producers, consumers, expiredMs)
  const feature: Feature = {
    start: () => housekeeping.start(),
    stop() {
      housekeeping.stop()
      notices.stop()
    },
    roleChanged: ({ leaderId }) => notices.onLeaderChanged(leaderId, consumers),
    closed(connection) {
      producers.closed(connection)
      consumers.closed(connection)
    }
  }
  return { producers, consumers, feature }
}
