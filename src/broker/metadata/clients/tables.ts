import type { MetadataContext } from '../context.ts'
import type { ChangeNotices } from './changeNotices.ts'
import { ConsumerTable } from './consumers.ts'
import { ClientHousekeeping } from './housekeeping.ts'
import { ProducerTable } from './producers.ts'

type Needs = Pick<MetadataContext, 'platform' | 'logger' | 'config' | 'limits'>

/** Creates the tables of connected clients with their limits, and what removes silent ones. */
export function clientTables(
  { platform: { clock }, logger, config, limits: fair }: Needs,
  notices: ChangeNotices
): { producers: ProducerTable; consumers: ConsumerTable; housekeeping: ClientHousekeeping } {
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
  return { producers, consumers, housekeeping }
}
