import { AccessGate, Account, type InitialUser, nameServerRules, words5 } from '../access/index.ts'
import type { Logger } from '../platform/index.ts'

/** Creates the access control of a name server. Without users it lets everything pass. */
export function nameServerGate(users: readonly InitialUser[], logger: Logger): AccessGate {
  const accounts = new Map(
    users.map(({ username: name, password: secretKey }) => [
      name,
      new Account({ name, secretKey, isSuper: true, enabled: true, policies: null })
    ])
  )
  const exempt = accounts.size === 0 ? null : new Set<number>()
  return new AccessGate({
    accounts: { find: name => accounts.get(name), trusts: () => false, onChange: () => {} },
    rules: nameServerRules,
    cluster: '',
    words: words5,
    logger,
    unsigned: exempt,
    unruled: exempt
  })
}
