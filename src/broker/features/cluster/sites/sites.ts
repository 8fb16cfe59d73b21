import { join } from 'node:path'
import { LogOnce, PeriodicTask, pause, reasonOf } from '../../../../platform/index.ts'
import {
  type Fork,
  isSlave,
  membershipProof,
  type QuarantinedStore,
  quarantinedText,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  responseHeader,
  responseTo,
  SiteStatusBody,
  signed,
  WITNESS_NAMESPACE
} from '../../../../protocol/index.ts'
import { forkedMessages } from '../../../../store/index.ts'
import type { ClusterContext } from '../../../cluster/context.ts'
import type { AdmissionRule } from '../../../core/admission.ts'
import type { Handlers } from '../../../core/handler.ts'
import { knownKeysOf, memberKeyOf } from '../../../core/members/keys.ts'
import { type Needs as RestoredNeeds, RestoredStore } from './restoredStore.ts'
import type { SiteFile } from './siteFile.ts'

type Needs = RestoredNeeds & Pick<ClusterContext, 'config' | 'secrets' | 'client' | 'address'>

const POLL_INTERVAL_MS = 1_000
const QUERY_TIMEOUT_MS = 2_000
/** Lease duration: how long a group with a witness accepts writes after a query, in ms. */
const LEASE_MS = 10_000
/** Margin for clock drift and for sends that were already accepted, in ms. */
const LEASE_MARGIN_MS = 3_000
/** Maximum number of entries in each list of the file. */
const LIST_ENTRIES_MAX = 16

/**
 * Fails over to a slave without its group, and fences the old group
 * (docs/operating/second-site.md).
 *
 *   slave    notifies the witness ──▶ waits out the lease ──▶ restarts as a new group of one
 *   member   polls its slaves and the witness every second
 *              ├─ the witness, or all slaves, know of no failover ──▶ the lease is renewed
 *              └─ a slave has taken over ──▶ restarts with an empty store, as its slave
 */
export class Sites {
  readonly name = 'sites'
  readonly restored: RestoredStore
  readonly admission: readonly AdmissionRule[]
  readonly expiredLease: AdmissionRule = {
    action: 'holdWrites',
    reason: 'another site may have taken over',
    detail: () => `: ${this.leaseProblem} (siteWitness)`,
    applies: () => this.leaseProblem !== null
  }
  readonly #broker: Needs
  readonly #file: SiteFile
  readonly #restart: (reason: string) => void
  readonly #poll: PeriodicTask
  /** Whether the slaves were polled since startup: they may have taken over meanwhile. */
  #hasPolled: boolean = false
  /** Monotonic time, ms; null without a witness. */
  #leaseEndMs: number | null = null
  /** Null until the first query has finished. */
  #witnessStatus: string | null = null
  #isTakingOver: boolean = false
  #isSuperseded: boolean = false
  readonly #ignoredTakeover = new LogOnce()

  /** `restart` stops the broker and starts it again. */
  constructor(broker: Needs, file: SiteFile, restart: (reason: string) => void) {
    this.restored = new RestoredStore(broker, file, (...call) => this.#invoke(...call))
    this.#broker = broker
    this.#poll = new PeriodicTask(broker.platform.clock, () => this.#pollSites())
    this.#file = file
    this.#restart = restart
    broker.registration.requests.isProvisional = () => this.restored.isProvisional
    file.onChange = () => broker.admission.update()
    this.admission = [
      this.restored.outdatedUsers,
      this.restored.unconfirmed,
      this.expiredLease,
      // Also before the first poll, and before the witness has had the time to respond.
      {
        action: 'holdWrites',
        applies: () => !this.#hasPolled || this.#isSuperseded || this.#isLeaseOver,
        expiresMs: () => this.#leaseEndMs ?? Number.POSITIVE_INFINITY,
        fencesLog: true
      }
    ]
  }

  open(): void {
    void this.#poll.every(POLL_INTERVAL_MS).run()
  }

  stopping(): void {
    this.#poll.cancel()
  }

  get #isLeaseOver(): boolean {
    const endMs = this.#leaseEndMs
    return endMs !== null && this.#broker.platform.clock.monotonicMs() >= endMs
  }

  /** Why the lease has expired, or null if it has not. */
  get leaseProblem(): string | null {
    if (!this.#hasPolled || this.#witnessStatus === null || !this.#isLeaseOver) return null
    return `the witness ${this.#witness} ${this.#witnessStatus}`
  }

  /** Whether this broker is empty, and has to join the other site as a slave. */
  get follows(): boolean {
    return this.#file.content.follows
  }

  /** Returns the quarantined stores that are still on the disk. */
  async quarantinedStores(): Promise<QuarantinedStore[]> {
    const kept: QuarantinedStore[] = []
    for (const store of this.#file.content.setAside)
      if (await this.#broker.platform.disk.exists(store.directory)) kept.push(store)
    return kept
  }

  get #witness(): string {
    return this.#broker.config.values.siteWitness.trim()
  }

  async #pollSites(): Promise<void> {
    if (this.#isSuperseded) return
    const { store, platform, logger, admission } = this.#broker
    const { logId, members, selfId, membership } = store.raft.status()
    // A broker that is copying the log replays the group's earlier configurations.
    const belongs = membership === 'learner' || membership === 'voter'
    const slaves = members.filter(member => belongs && isSlave(member) && member.id !== selfId)
    // A log without an id needs a lease too: it may get a leader before the next poll.
    this.#leaseEndMs = this.#witness === '' ? null : (this.#leaseEndMs ?? Number.NEGATIVE_INFINITY)
    const hasWitness = this.#witness !== '' && logId !== ''
    const hasJoined = this.follows && belongs
    const isIdle = slaves.length === 0 && !hasWitness && !hasJoined && !this.restored.isProvisional
    this.#hasPolled ||= isIdle
    admission.update()
    if (isIdle) return
    // The lease starts at the query: a failover that the response does not reflect began later.
    const endMs = platform.clock.monotonicMs() + LEASE_MS
    const renew = (isConfirmed: boolean): void => {
      if (isConfirmed && hasWitness) this.#leaseEndMs = endMs
      admission.update()
    }
    try {
      await Promise.all([
        hasWitness ? this.#queryWitness(logId).then(renew) : null,
        Promise.all(slaves.map(({ brokerAddress }) => this.#querySlave(brokerAddress, logId))).then(
          responses => renew(responses.length > 0 && !responses.includes(false))
        )
      ])
      if (hasJoined) await this.#file.change({ follows: false })
      if (this.restored.isProvisional) await this.#checkForGroup(logId)
    } catch (error) {
      logger.error('LMQ3020: Failed to save the site state', { reason: reasonOf(error) })
    } finally {
      this.#hasPolled = true
      admission.update()
    }
  }

  /** Quarantines a restored store if its group is alive. */
  async #checkForGroup(logId: string): Promise<void> {
    const member = await this.restored.findGroup()
    if (member === null) return
    const index = this.#file.content.restoredIndex
    const fork = { logId, lastIndex: index, lastTerm: 0, commitIndex: index, proof: '' }
    await this.#yieldTo(member, fork, 'The group of this restored store is alive')
  }

  /** Returns whether the witness confirms that no slave is taking over this log. */
  async #queryWitness(logId: string): Promise<boolean> {
    try {
      const newPrimary = await this.#recordedPrimary(logId)
      this.#witnessStatus =
        newPrimary === null ? 'responds late' : `reports that ${newPrimary} has taken over ${logId}`
      return newPrimary === null
    } catch (error) {
      this.#witnessStatus = `does not respond (${reasonOf(error)})`
      return false
    }
  }

  /** Returns the address of the new primary that the witness has recorded, or null. */
  async #recordedPrimary(logId: string): Promise<string | null> {
    const fields = { namespace: WITNESS_NAMESPACE, key: logId }
    const response = await this.#invoke(this.#witness, requestOf(RequestCode.GET_KV_CONFIG, fields))
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return null
    return responseHeader(RequestCode.GET_KV_CONFIG, succeeded(response)).value ?? ''
  }

  /** Returns whether the slave still follows this log. Yields to it if it has taken over. */
  async #querySlave(address: string, logId: string): Promise<boolean> {
    let status: SiteStatusBody
    try {
      const response = await this.#invoke(address, requestOf(RequestCode.SITE_STATUS))
      if (response.code !== ResponseCode.SUCCESS) return false
      status = SiteStatusBody.decode(response.body)
    } catch {
      // After a long outage, TCP would take minutes to try the old connection again.
      this.#broker.client.disconnect(address, 'no response')
      return false
    }
    if (status.logId === logId) return !status.isTakingOver
    const fork = status.forks.find(known => known.logId === logId)
    if (fork === undefined) return false
    const distrustReason = this.#failoverRejection(status, fork)
    if (distrustReason === null) await this.#yieldTo(address, fork, 'Another site has taken over')
    else if (this.#ignoredTakeover.hasChanged(distrustReason)) {
      this.#broker.logger.warn(`LMQ3021: Ignoring a failover: the broker ${distrustReason}`, {
        address
      })
    }
    return false
  }

  /** Returns why this store must not be quarantined in favor of that broker, or null if it must. */
  #failoverRejection(newPrimary: SiteStatusBody, fork: Fork): string | null {
    // Any process may respond at a slave's address. A member without the key has no state to lose.
    const { secrets } = this.#broker
    const isProven = knownKeysOf(secrets).some(key => fork.proof === this.#proof(fork.logId, key))
    if (memberKeyOf(secrets) !== '' && !isProven)
      return 'does not prove that it was a slave of this group'
    return newPrimary.logId === '' ? 'has lost its store since' : null
  }

  #proof(logId: string, key = memberKeyOf(this.#broker.secrets)): string {
    return membershipProof(key, 'takeover', logId, null)
  }

  async #yieldTo(newPrimary: string, fork: Fork, reason: string): Promise<void> {
    if (this.#isSuperseded || !this.#poll.isScheduled) return
    this.#isSuperseded = true
    this.#broker.admission.update()
    const { config, platform, logger } = this.#broker
    const name = `ahead-${Math.floor(platform.clock.wallMs())}`
    const directory = join(config.settings.rootDirectory, name)
    const quarantinedStore = { ...(await this.#countWhenStable(fork)), directory }
    const quarantined = [...this.#file.content.setAside, quarantinedStore].slice(-LIST_ENTRIES_MAX)
    logger.warn(`LMQ3022: ${reason}. Quarantining this store and copying that site`, {
      newPrimary,
      unreplicated: quarantinedText(quarantinedStore),
      oldStore: directory
    })
    await this.#file.change({ step: 'setAside', setAside: quarantined, restoredIndex: 0 })
    this.#restart(`${reason}: restarting to copy the log of ${newPrimary}.`)
  }

  /** Counts again while entries arrive: the leader may learn of the failover a moment later. */
  async #countWhenStable(fork: Fork): Promise<Omit<QuarantinedStore, 'directory'>> {
    const { store, platform } = this.#broker
    const endMs = platform.clock.monotonicMs() + LEASE_MS
    for (;;) {
      const { lastIndex } = store.raft.status()
      const counted = await forkedMessages(store.raft.log, fork)
      await pause(platform.clock, POLL_INTERVAL_MS)
      if (store.raft.status().lastIndex === lastIndex) return counted
      if (platform.clock.monotonicMs() > endMs) return { ...counted, isPartial: true }
    }
  }

  /** Starts a failover. Returns why it is rejected, or null if it has started. */
  async #takeOver(): Promise<string | null> {
    if (this.#isTakingOver) return null
    const { store, logger, address } = this.#broker
    const { logId, selfId, leaderId, members, membership, lacksState } = store.raft.status()
    if (leaderId !== null) return `${leaderId} leads the group`
    if (this.#isSuperseded) return 'another slave has taken over'
    const isOwnSlave = members.some(member => member.id === selfId && isSlave(member))
    if (
      membership !== 'learner' ||
      !isOwnSlave ||
      lacksState ||
      memberKeyOf(this.#broker.secrets) === ''
    )
      return `${selfId} is not a slave with a complete copy: see "Disaster" in docs/operating/raft.md`
    const witness = this.#witness
    this.#isTakingOver = true
    try {
      if (witness !== '') {
        const newPrimary = await this.#recordedPrimary(logId)
        if (newPrimary !== null && newPrimary !== address)
          throw new Error(`${newPrimary} has taken over`)
        const fields = { namespace: WITNESS_NAMESPACE, key: logId, value: address }
        succeeded(await this.#invoke(witness, requestOf(RequestCode.PUT_KV_CONFIG, fields)))
      }
    } catch (error) {
      this.#isTakingOver = false
      return `the witness ${witness} does not agree (${reasonOf(error)}), so another site may be accepting writes`
    }
    this.#restartAsPrimary(witness === '' ? 0 : LEASE_MS + LEASE_MARGIN_MS).catch(error => {
      this.#isTakingOver = false
      logger.error('LMQ3023: The failover failed', { reason: reasonOf(error) })
    })
    return null
  }

  async #restartAsPrimary(waitMs: number): Promise<void> {
    const { store, platform, logger } = this.#broker
    logger.warn('LMQ3024: Taking over from the other site', { waitMs })
    await pause(platform.clock, waitMs)
    if (!this.#poll.isScheduled) return
    const lastTerm = (await store.raft.termPositions()).at(-1)?.term ?? store.raft.term
    const { logId, lastIndex, commitIndex, membership } = store.raft.status()
    // The link recovered, and an operator has performed a planned switchover.
    if (membership !== 'learner' || this.#isSuperseded)
      throw new Error('this broker is no longer a slave of its group')
    const fork = { logId, lastIndex, lastTerm, commitIndex, proof: this.#proof(logId) }
    const forks = [...this.#file.content.forks, fork]
    await this.#file.change({ step: 'takeOver', forks: forks.slice(-LIST_ENTRIES_MAX) })
    this.#restart('Taking over: restarting as the leader.')
  }

  #invoke(address: string, request: RemotingCommand): Promise<RemotingCommand> {
    const { client, config } = this.#broker
    const command = signed(request, config.settings.innerCredentials)
    return client.invoke(address, command, QUERY_TIMEOUT_MS)
  }

  handlers(): Handlers<ClusterContext> {
    const { store, config, logger } = this.#broker
    return {
      SITE_STATUS: async request => {
        const quarantined = await this.quarantinedStores()
        const body = SiteStatusBody.encode({
          logId: store.raft.status().logId,
          ids: config.settings.peers.map(({ id }) => id),
          witness: this.#witness,
          newestMs: Math.floor(store.tables.stored.storeMs),
          isTakingOver: this.#isTakingOver,
          forks: this.#file.content.forks,
          setAside: quarantined
        })
        return responseTo(request, {}, body)
      },
      SITE_TAKE_OVER: async (request, caller) => {
        logger.info('Failover requested', { by: caller.address })
        const text = await this.#takeOver()
        const body = { refusal: text === null ? '' : 'refused', text: text ?? '', leaderId: '' }
        return responseTo(request, {}, body)
      }
    }
  }
}

function succeeded(response: RemotingCommand): RemotingCommand {
  if (response.code === ResponseCode.SUCCESS) return response
  throw new Error(`code ${response.code}: ${response.remark ?? ''}`)
}
