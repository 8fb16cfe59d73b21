/**
 * Keeps strangers out of a group with accounts that has neither `raftSecret` nor certificates. A
 * member gets the whole log, so it must prove as much as a super user: a member that has the log
 * proves the members' key, and an empty one the password of a super user from its file.
 */
import { compareText, previousPasswordAt, SAMPLE_SECRET_KEYS } from '../../../../protocol/index.ts'
import type { ConnectingPeer, PeerGuard } from '../../../../raft/index.ts'
import { CLUSTER, FLAG_VALUES, ValueMap } from '../../../../store/index.ts'
import type { Feature } from '../../../core/feature.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { knownKeysOf, memberKeyOf } from '../../../core/members/keys.ts'
import { keyOfPassword } from '../../../core/secrets/index.ts'
import type { SecurityContext } from './context.ts'

/** Has a flag once every member has proved a secret. From then on, no member may omit the proof. */
const PROOFS = new ValueMap('memberProofs', FLAG_VALUES)
const REQUIRED = 'required'
const CHECK_PERIOD_MS = 1_000
const NO_SECRET =
  'this group has accounts, and the two brokers have no secret in common. Give both the same raftSecret, or the current password of a super user in innerClientAuthenticationCredentials; a published sample does not count'

/** Decides which brokers may connect to the Raft port, and which ones this member connects to. */
export class MemberSecrets implements PeerGuard, Feature {
  readonly #broker: SecurityContext
  /** The ids of the peers that have proved a secret in their latest admitted handshake. */
  readonly #proven = new Set<string>()
  readonly #startedMs: number

  constructor(broker: SecurityContext) {
    this.#broker = broker
    this.#startedMs = broker.platform.clock.wallMs()
  }

  keys(address: string | null): string[] {
    const { gate, secrets, config, ownMachine } = this.#broker
    // While accounts are switched off one member at a time, the others still demand the proof.
    if (!gate.knowsUsers && !this.#isRequired) return []
    const isLocal = address === null || ownMachine.has(address)
    const salt = `ledgermq members ${config.settings.raftGroup}`
    const fromPasswords = this.#passwords()
      .filter(password => isLocal || !SAMPLE_SECRET_KEYS.includes(password))
      .map(password => keyOfPassword(password, salt).toString('hex'))
    return [...fromPasswords, ...knownKeysOf(secrets).filter(key => key !== '')]
  }

  rejection(peer: ConnectingPeer): string | null {
    if (!peer.isProven && !this.#admitsUnproven(peer)) return NO_SECRET
    if (peer.isProven) this.#proven.add(peer.id)
    else this.#proven.delete(peer.id)
    return null
  }

  /**
   * Saves the state as soon as the members' key has changed. The group forgets the old key after
   * ten seconds, and a member that crashed before its next regular checkpoint would have no other.
   */
  start(): void {
    const { gate, secrets, store } = this.#broker
    if (!gate.knowsUsers) return
    let key = memberKeyOf(secrets)
    store.onApplied('values', () => {
      const before = key
      key = memberKeyOf(secrets)
      // The store reports a failed checkpoint itself.
      if (before !== '' && key !== before) store.checkpoint().catch(() => {})
    })
  }

  lead(term: LeaderTerm): void {
    if (!this.#broker.gate.knowsUsers) return
    // The next run repeats what a leader change or a busy log has prevented.
    term.periodic(CHECK_PERIOD_MS, () => this.#updateFlag(term).catch(() => {}))
  }

  get #isRequired(): boolean {
    return PROOFS.has(this.#broker.store.tables, REQUIRED)
  }

  #admitsUnproven({ id, uid, address }: ConnectingPeer): boolean {
    const { gate, config, store, ownMachine } = this.#broker
    if (!gate.knowsUsers || !config.values.raftSecretRequired) return true
    if (config.settings.memberTls?.isRequired === true) return true
    // Without any super user, a new member has nothing that it could prove.
    if (ownMachine.has(address) && this.#passwords().length === 0) return true
    if (this.#isRequired) return false
    // A rolling upgrade, or a rolling restart that enables accounts, has members that prove nothing
    // yet. Rejecting them would split the group. Their disks are known, unlike a stranger's.
    return store.raft.status().members.some(member => member.id === id && member.uid === uid)
  }

  /** Returns the passwords that make a broker a member. */
  #passwords(): string[] {
    const { gate, config, access, auth } = this.#broker
    const { initialUsers } = config.settings
    const ofFile = initialUsers
      .filter(({ username }) => this.#trustsFile(username))
      .flatMap(user => [
        user.password,
        previousPasswordAt(user, this.#broker.platform.clock.wallMs())
      ])
    const others = access?.names() ?? auth.namesWithoutServers()
    const names = [...initialUsers.map(({ username }) => username), ...others.sort(compareText)]
    const ofLog = gate.superPasswords(names)
    return [...new Set([...ofFile, ...ofLog])].flatMap(password => password || [])
  }

  /** Returns whether the password in this broker's file counts, besides those in its log. */
  #trustsFile(username: string): boolean {
    const { gate, auth, access, config, clusterMetadata } = this.#broker
    // Files keep the first password of `initAuthenticationUser` long after it has been revoked.
    if (username !== config.settings.innerCredentials?.accessKey)
      return gate.account(username) === undefined && !auth.hasExisted(username)
    // A member that has missed a change of all secrets returns by the inner account, which must be
    // current in the file at a start. A change after the start may have revoked it.
    const changed = clusterMetadata.versionOf(access === null ? 'user' : 'account', username)
    return (changed?.version ?? 0) < this.#startedMs
  }

  /** Sets the flag when no member needs the exception any more; clears it before a downgrade. */
  async #updateFlag(term: LeaderTerm): Promise<void> {
    const { config, store } = this.#broker
    const { raftSecret, raftSecretRequired } = config.values
    const shouldRequire = raftSecretRequired && raftSecret === ''
    if (shouldRequire === this.#isRequired) return
    const { members, selfId } = store.raft.status()
    if (shouldRequire && members.some(({ id }) => id !== selfId && !this.#proven.has(id))) return
    await term.execute(PROOFS.put(REQUIRED, shouldRequire || null), CLUSTER)
  }
}
