import {
  forEachConcurrently,
  getOrInsert,
  type PeriodicTask,
  reasonOf,
  settlesWithin
} from '../../../../platform/index.ts'
import {
  type ClusterMetadataStatus,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  supersedes
} from '../../../../protocol/index.ts'
import { RemotingError } from '../../../../remoting/index.ts'
import { CLUSTER } from '../../../../store/index.ts'
import {
  type GroupListing,
  missingGroups,
  queryNameServers,
  syncGroups
} from '../../../cluster/registration/clusterGroups.ts'
import {
  JOINING,
  recordedGroups,
  removalAdvice
} from '../../../cluster/registration/storedGroups.ts'
import type { Feature } from '../../../core/feature.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import {
  hasAccounts,
  type MetadataPeers,
  type MetadataRecord
} from '../../cluster/clusterMetadata/index.ts'
import { Buckets, digestOf, idOf } from './buckets.ts'
import { Channel, type ExchangeResponse, NoExchangeError, type ReceivedRequest } from './channel.ts'
import type { ExchangeContext } from './context.ts'
import { MERGING_MAX, PAGE_BYTES, Peer, type PeerHost } from './peer.ts'

/** Interval at which a leader compares its records with each other group, ms. */
const COMPARE_MS = 5_000
/** Interval at which a restored group tries to reach the others, ms. */
const UPDATE_MS = 500
/** Time for which a new or restored group waits for groups that it can do without, ms. */
const SILENT_MS = 3_000
/** Time after which `syncMetadata` reports a group as busy, ms. */
const SYNC_WAIT_MS = 2_000

/** Exchanges the cluster metadata with the other groups (docs/internals/cluster-metadata.md). */
export function metadataExchange(broker: ExchangeContext): Feature {
  const channel = new Channel(broker)
  broker.platform.memory.shares.state.track(
    () => broker.term.find(MetadataExchange)?.buckets.bytes ?? 0
  )
  broker.server.handle(RequestCode.EXCHANGE_CLUSTER_METADATA, (request, connection) =>
    channel
      .receive(request, connection, each => broker.term.get(MetadataExchange).respond(each))
      .catch((error: unknown) => response(ResponseCode.SERVICE_NOT_AVAILABLE, reasonOf(error)))
  )
  return {
    name: 'clusterMetadata',
    lead(term) {
      broker.clusterMetadata.peers = term.hold(new MetadataExchange(broker, term, channel))
      term.onEnd(() => {
        broker.clusterMetadata.peers = null
      })
    },
    joinCluster: (term, initialize) => term.get(MetadataExchange).join(initialize),
    roleChanged({ leaderId, selfId }) {
      // A follower has the users of its leader.
      if (broker.sites.restored.isOutdated && leaderId !== null && leaderId !== selfId)
        broker.sites.restored.markUpdated().catch(() => {})
    },
    handlers: () => ({
      SYNC_CLUSTER_METADATA: async request =>
        responseTo(request, {}, await syncMetadata(broker.term))
    })
  }
}

/** Compares the metadata with all other groups now. Rejects with NotLeaderError. */
export async function syncMetadata(term: LeaderTerm): Promise<ClusterMetadataStatus> {
  return await term.get(MetadataExchange).sync()
}

/** The exchange of one leader term. */
export class MetadataExchange implements MetadataPeers, PeerHost {
  readonly broker: ExchangeContext
  readonly term: LeaderTerm
  readonly channel: Channel
  readonly buckets: Buckets
  readonly peers = new Map<string, Peer>()
  /** Why this new group has not taken over the metadata yet; null if no attempt has failed. */
  joinProblem: string | null = null
  #joining: PeriodicTask | null = null

  constructor(broker: ExchangeContext, term: LeaderTerm, channel: Channel) {
    this.broker = broker
    this.term = term
    this.channel = channel
    this.buckets = new Buckets(broker.clusterMetadata, term, broker.platform.clock)
    // The next run repeats what a busy log has prevented.
    term.periodic(COMPARE_MS, () => this.#maintain().catch(() => {}))
    if (!broker.sites.restored.isOutdated) return
    broker.logger.info('The restored store asks the other groups for the cluster metadata')
    const updating: PeriodicTask = term.periodic(UPDATE_MS, async () => {
      await this.#updateRestored().catch(() => {})
      if (!broker.sites.restored.isOutdated) updating.cancel()
    })
    void updating.run()
  }

  exist(): boolean {
    const { broker, peers } = this
    return peers.size > 0 || broker.clusterMetadata.isJoining || recordedGroups(broker).size > 1
  }

  changed(kind: string, key: string, isOwn: boolean): void {
    this.buckets.changed(kind, key)
    if (isOwn) for (const peer of this.peers.values()) peer.push(idOf({ kind, key }))
  }

  rescan(kind: string): void {
    this.buckets.rescan(kind)
  }

  async pushed(): Promise<void> {
    await Promise.all(Array.from(this.peers.values(), peer => peer.pushed()))
  }

  fetchedPosition(): number | null {
    let position = this.broker.store.lookups.endPosition
    for (const { failure, unstored, comparedPosition } of this.#members()) {
      if (failure instanceof NoExchangeError && failure.needsUpgrade) continue
      if (failure !== null || unstored !== null || comparedPosition === null) return null
      position = Math.min(position, comparedPosition)
    }
    return position
  }

  /** Notes the leaders that a name server lists, and compares with the new ones. */
  listed({ leaders, isPartial }: GroupListing): void {
    if (this.broker.clusterMetadata.isJoining) return void this.#joining?.run()
    const missing = isPartial ? [] : missingGroups(this.broker)
    for (const peer of this.#members()) {
      const before = peer.address
      peer.listedAddress = leaders.get(peer.name) ?? peer.listedAddress
      // Its address may go to another installation with the same names, such as a test copy.
      if (missing.includes(peer.name)) [peer.listedAddress, peer.ownAddress] = [null, null]
      if (peer.address !== before) void peer.compare()
    }
  }

  async sync(): Promise<ClusterMetadataStatus> {
    const { platform, clusterMetadata } = this.broker
    // A script may ask just after the new group's start, while its first attempt is running.
    if (clusterMetadata.isJoining && this.#joining !== null)
      await settlesWithin(platform.clock, SYNC_WAIT_MS, this.#joining.run())
    const { isJoining } = clusterMetadata
    const statusOf = async (peer: Peer) => {
      const brokerName = peer.name
      const isDone = await settlesWithin(platform.clock, SYNC_WAIT_MS, peer.compare())
      const differences = peer.differences && `these records differ: ${peer.differences}`
      const problem = peer.failure === null ? differences : reasonOf(peer.failure)
      // A group that is slower than the wait counts in the next call.
      const isCurrent = isDone || peer.comparedChanges === this.buckets.changes
      return { brokerName, hasAll: isCurrent && peer.hasAll, problem }
    }
    return { isJoining, groups: isJoining ? [] : await Promise.all(this.#members().map(statusOf)) }
  }

  async respond(request: ReceivedRequest): Promise<ExchangeResponse> {
    const { clusterMetadata } = this.broker
    const { isJoining } = clusterMetadata
    const { isOutdated } = this.broker.sites.restored
    const { records, digest, digests, first = 0 } = request
    const buckets: ExchangeResponse['buckets'][number][] = []
    let next: number | null = null
    if (records !== undefined) {
      // The next comparison retries and reports a record that fails.
      const merge = (each: MetadataRecord) => clusterMetadata.merge(this.term, each).catch(() => {})
      await forEachConcurrently(records, merge, MERGING_MAX)
    } else if (digests === undefined) {
      if (digest !== digestOf(await this.buckets.digests())) next = 0
    } else {
      const ours = await this.buckets.digests()
      for (let at = first, bytes = 0; at < ours.length && next === null; at++) {
        if (ours[at] === digests[at]) continue
        buckets.push({ at, digest: this.buckets.digest(at), records: this.buckets.records(at) })
        bytes += JSON.stringify(buckets.at(-1)).length
        if (bytes >= PAGE_BYTES) next = at + 1
      }
    }
    if (!isJoining) this.#heard(request)
    return { isJoining, isOutdated, horizons: clusterMetadata.horizons(), buckets, next }
  }

  /**
   * Takes over the cluster's metadata, calls `beforeServing`, and registers the topics. Resolves
   * after the first attempt, and continues until one succeeds.
   */
  join(beforeServing: () => Promise<void>): Promise<void> {
    this.#joining ??= this.term.periodic(COMPARE_MS, async () => {
      try {
        await this.#takeOver()
        await beforeServing()
        await this.term.execute(JOINING.put('', null), CLUSTER)
      } catch (error) {
        this.joinProblem = reasonOf(error)
        return
      }
      this.#joining?.cancel()
      if (this.broker.store.tables.topics.size > 0) this.broker.registration.registerNow()
      // This also lets the others know where to push their changes.
      await Promise.all(Array.from(this.peers.values(), peer => peer.compare()))
    })
    return this.#joining.run()
  }

  async #takeOver(): Promise<void> {
    const { clusterMetadata } = this.broker
    const needsSource = hasAccounts(this.broker)
    const all = await this.#findPeers()
    const peers = await this.#ask(all, peer => peer.probe(), needsSource)
    const offers = new Map<string, { record: MetadataRecord; from: Peer[] }>()
    const fetch = (peer: Peer) =>
      peer.fetchAll(record => {
        getOrInsert(offers, this.buckets.textOf(record), () => ({ record, from: [] })).from.push(
          peer
        )
      })
    await Promise.all(peers.filter(({ failure }) => failure === null).map(fetch))
    const sources = peers.filter(({ isSource }) => isSource)
    for (const { failure, unstored } of needsSource ? peers : [])
      if (failure === null && unstored !== null) throw new Error(unstored)
    // A group that responds may have access control, which this one must not bypass.
    const isAwaited = ({ failure, address }: Peer): boolean =>
      failure instanceof NoExchangeError
        ? !failure.needsUpgrade
        : failure !== null &&
          (needsSource || (address !== null && !(failure instanceof RemotingError)))
    const awaited = all.filter(peer => (peers.includes(peer) ? isAwaited(peer) : needsSource))
    if (sources.length === 0 && awaited.length > 0) {
      const reasons = awaited.map(({ name, failure }) => `${name}: ${reasonOf(failure ?? 'slow')}`)
      const missing = awaited.flatMap(({ name, address }) => (address === null ? name : []))
      throw new Error([...reasons, ...(missing.length ? [removalAdvice(missing)] : [])].join('; '))
    }
    if (sources.length === 0 && needsSource && peers.some(({ isOutdated }) => isOutdated))
      throw new Error('a restored group has yet to compare its users with the others')
    if (sources.length === 0) return
    await forEachConcurrently(
      [...offers.values()].filter(({ from }) => sources.every(peer => from.includes(peer))),
      ({ record }) => clusterMetadata.merge(this.term, record, true),
      MERGING_MAX
    )
    for (const [kind, version] of sources.flatMap(({ horizons }) => Object.entries(horizons)))
      await clusterMetadata.raiseHorizon(this.term, kind, version)
  }

  /** Merges the changes since the backup: from one group that is current, or else from all. */
  async #updateRestored(): Promise<void> {
    const { sites, gate, config, logger, admission } = this.broker
    const isTrusted = config.values.trustRestoredUsers || !gate.isOn
    const all = (await this.#findPeers()).filter(({ address }) => address !== null || !isTrusted)
    const canMerge = admission.mayAppend() || all.length === 0
    const peers = await this.#ask(all, peer => (canMerge ? peer.compare() : peer.probe()), true)
    const hasSource = peers.some(({ isSource }) => isSource)
    const isAwaited = ({ failure }: Peer): boolean =>
      failure instanceof NoExchangeError ? !failure.needsUpgrade && !isTrusted : failure !== null
    const groups = (hasSource ? [] : peers.filter(isAwaited))
      .map(({ name, failure }) => `${name} (${reasonOf(failure)})`)
      .join(', ')
    if (groups !== '' && !sites.restored.awaitedGroups)
      logger.warn('LMQ3621: The restored store waits for the users of other groups', { groups })
    sites.restored.awaitedGroups = groups
    if (groups === '' && canMerge) await sites.restored.markUpdated()
  }

  /**
   * Resolves to the peers for which `ask` has ended. Waits only SILENT_MS for the rest, counted
   * from the first source if one is needed.
   */
  async #ask(
    peers: readonly Peer[],
    ask: (peer: Peer) => Promise<void>,
    needsSource: boolean
  ): Promise<Peer[]> {
    const ended: Peer[] = []
    let onSource!: () => void
    const source = new Promise<void>(resolve => {
      onSource = resolve
    })
    const all = Promise.all(
      peers.map(async peer => {
        await ask(peer)
        ended.push(peer)
        if (peer.isSource) onSource()
      })
    )
    if (needsSource) await Promise.race([source, all])
    await settlesWithin(this.broker.platform.clock, SILENT_MS, all)
    return [...ended]
  }

  /** Asks the name servers for the other groups, which the log of a new one may not list yet. */
  async #findPeers(): Promise<Peer[]> {
    const listings = await queryNameServers(this.broker, this.term)
    const groups = recordedGroups(this.broker)
    for (const [name, record] of listings.flatMap(({ records }) => [...records]))
      if (supersedes(record, groups.get(name))) groups.set(name, record)
    const peers = this.#members(groups)
    for (const peer of peers) {
      // A lost machine stays listed for two minutes, and its successor may have its address.
      const addresses = listings
        .flatMap(({ leaders }) => leaders.get(peer.name) ?? [])
        .filter(address => address !== this.broker.address)
      // One name server may list a former leader, so attempts alternate.
      peer.listedAddress = addresses.find(each => each !== peer.address) ?? addresses[0] ?? null
    }
    return peers
  }

  /** Compares at once with a group that is back, or whose change may have ended a difference. */
  #heard({ brokerName, address, records }: ReceivedRequest): void {
    if (address === null) return
    if (missingGroups(this.broker).includes(brokerName)) return void syncGroups(this.broker)
    const peer = this.#peer(brokerName)
    const isNew = peer.ownAddress !== address
    peer.ownAddress = address
    if (isNew || (records !== undefined && peer.differences !== '')) void peer.compare()
  }

  async #maintain(): Promise<void> {
    const { clusterMetadata } = this.broker
    if (clusterMetadata.isJoining) return
    const members = new Set(this.#members())
    for (const peer of this.peers.values())
      if (members.has(peer)) void peer.compare()
      else this.peers.delete(peer.name)
    const versions = Array.from(members, ({ mergedVersion }) => mergedVersion)
    await clusterMetadata.dropTombstones(this.term, Math.min(...versions))
  }

  #members(groups = recordedGroups(this.broker)): Peer[] {
    const { brokerName, clusterName } = this.broker.config.settings
    return [...groups].flatMap(([name, { state, cluster }]) =>
      name === brokerName || state === 'removed' || cluster !== clusterName ? [] : this.#peer(name)
    )
  }

  #peer(name: string): Peer {
    return getOrInsert(this.peers, name, () => new Peer(name, this))
  }
}
