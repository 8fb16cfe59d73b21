import {
  AccessGate,
  Account,
  brokerRules,
  PasswordGuesses,
  rejectionTexts4,
  rejectionTexts5
} from '../../../../../access/index.ts'
import { noteDeniedServer } from '../../../cluster/servers/index.ts'
import type { SecurityContext } from '../context.ts'
import { ownerOfGroupName } from '../retryNames.ts'

/**
 * Creates a broker's access control: with the 4.x accounts if there are any, otherwise with the 5.3
 * users. It allows everything if none is configured.
 */
export function brokerGate(broker: SecurityContext): AccessGate {
  const { logger, access } = broker
  const { used } = broker.accountChanges
  const { settings, values } = broker.config
  const accounts = access ?? broker.auth
  broker.store.onApplied({ kinds: ['topics', 'groups'] }, ({ tables }) => {
    for (const topic of tables.deletedTopics) Account.evict('Topic', topic)
    for (const group of tables.deletedGroups) Account.evict('Group', group)
  })
  const codes = (list: string): Set<number> =>
    new Set(list === '' ? [] : list.split(',').map(Number))
  const usesV4Acl = access !== null
  const unsigned = values.authenticationEnabled ? codes(values.authenticationWhitelist) : null
  const exemptCodes = values.authorizationEnabled ? codes(values.authorizationWhitelist) : null
  if (!usesV4Acl && exemptCodes !== null && unsigned === null)
    logger.warn(
      'LMQ3083: authorizationEnabled without authenticationEnabled: clients can claim to be any user'
    )
  return new AccessGate({
    accounts,
    rules: brokerRules,
    cluster: settings.clusterName,
    words: usesV4Acl ? rejectionTexts4 : rejectionTexts5,
    logger,
    ownMachine: broker.ownMachine,
    unsigned: usesV4Acl ? new Set() : unsigned,
    exemptCodes: usesV4Acl ? new Set() : exemptCodes,
    used: (origin, decision) => used.add(origin, decision),
    trusted: (origin, user) => used.addTrusted(origin, user),
    guesses: new PasswordGuesses(broker.platform.clock),
    denied: denial => {
      broker.audit.denied(denial)
      noteDeniedServer(broker, denial.request, denial.isAuthenticated)
    },
    ownerOfGroup: name => ownerOfGroupName(name, broker.store)
  })
}
