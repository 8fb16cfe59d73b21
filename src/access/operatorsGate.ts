import type { Logger } from '../platform/index.ts'
import { Account } from './account.ts'
import { AccessGate } from './gate.ts'
import type { InitialUser } from './initialUsers.ts'
import { rejectionTexts5 } from './rejectionTexts.ts'
import type { Rules } from './rules.ts'

/**
 * Creates the access control of a server that knows only the super users in its configuration, such
 * as a name server. Without users it allows everything.
 */
export function operatorsGate(
  users: readonly InitialUser[],
  rules: Rules,
  logger: Logger
): AccessGate {
  const accounts = new Map(
    users.map(({ username: name, password: secretKey }) => [
      name,
      new Account({ name, secretKey, isSuper: true, enabled: true, policies: null })
    ])
  )
  const exempt = accounts.size === 0 ? null : new Set<number>()
  return new AccessGate({
    accounts: { find: name => accounts.get(name), trusts: () => false, onChange: () => {} },
    rules,
    cluster: '',
    words: rejectionTexts5,
    logger,
    unsigned: exempt,
    exemptCodes: exempt
  })
}
