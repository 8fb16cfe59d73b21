import type { Account, Accounts } from '../../../access/index.ts'
import type { Random } from '../../../platform/index.ts'
import type { AccessUpdates } from '../../../protocol/index.ts'

/** Maximum number of retained changes. A proxy that missed more rechecks all its clients. */
const CHANGES_MAX = 1_000

/** Reports to proxies and gateways which of the users that they queried have changed since. */
export class AccountChanges {
  readonly #accounts: Accounts
  readonly #random: Random
  readonly #queried = new Map<string, Account>()
  /** Names in the order of their changes. */
  #changed: string[] = []
  /** Identifies the list of changes; empty until the first query. */
  #epoch = ''
  #quotaVersion = 0
  #mayHaveChanged: boolean = false
  /** Whether a client was admitted by its address, which no account shows. */
  #hasTrusted: boolean = false

  constructor(accounts: Accounts, random: Random) {
    this.#accounts = accounts
    this.#random = random
    accounts.onChange(() => {
      this.#mayHaveChanged = true
    })
  }

  /** Records that a proxy or gateway caches a decision about this user at this address. */
  recordQuery(name: string, host: Buffer): void {
    const account = this.#accounts.find(name)
    if (account !== undefined && !this.#queried.has(name)) this.#queried.set(name, account)
    this.#hasTrusted ||= this.#accounts.trusts(host)
  }

  /**
   * Returns the changes after the first `since` ones of this epoch. Changed quotas end the epoch.
   */
  changesSince(since: number, quotaVersion = 0): AccessUpdates {
    if (quotaVersion !== this.#quotaVersion) this.#epoch = ''
    this.#quotaVersion = quotaVersion
    if (this.#mayHaveChanged) this.#compare()
    this.#epoch ||= this.#random.bytes(8).toString('hex')
    return { epoch: this.#epoch, count: this.#changed.length, users: this.#changed.slice(since) }
  }

  #compare(): void {
    this.#mayHaveChanged = false
    for (const [name, account] of this.#queried) {
      const now = this.#accounts.find(name)
      if (now === account) continue
      this.#changed.push(name)
      if (now === undefined) this.#queried.delete(name)
      else this.#queried.set(name, now)
    }
    if (this.#changed.length <= CHANGES_MAX && !this.#hasTrusted) return
    this.#changed = []
    this.#epoch = ''
    this.#hasTrusted = false
  }
}
