import { Mutex, reasonOf, settlesWithin } from '../../../platform/index.ts'
import {
  ClusterInfo,
  GROUP_RECORDS,
  type GroupRecord,
  type GroupState,
  groupRecordText,
  isFenced,
  isReadOnly,
  nextGroupRecord,
  parseGroupRecord,
  parseGroupRecords,
  RequestCode,
  ResponseCode,
  requestOf,
  response,
  supersedes
} from '../../../protocol/index.ts'
import { isSameOrigin } from '../../../raft/index.ts'
import { CLUSTER } from '../../../store/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ClusterContext } from '../context.ts'
import { GROUP_LOGS, leapOverFormerLog } from './formerLogs.ts'
import { copyEntries, needsCopy } from './kvCopies.ts'
import { callNameServer, queryKvList } from './nameServerCalls.ts'
import { isJoining, otherGroups, ownRecord, recordedGroups, STORED_GROUPS } from './storedGroups.ts'

/** Interval at which a leader compares its records with each name server, ms. */
const SYNC_MS = 5_000
/** Time for which a new group waits for the other name servers once one has responded, ms. */
const NAME_SERVERS_WAIT_MS = 500
/** Maximum number of records in a log, as many as a name server has broker names. */
const RECORDS_MAX = 10_000
const NAME_CHARACTERS_MAX = 255

/** The groups as one name server has them. */
export interface GroupListing {
  readonly records: ReadonlyMap<string, GroupRecord>
  /** The address of each listed group's leader; undefined if it has none. */
  readonly leaders: ReadonlyMap<string, string | undefined>
  /** Each address that it lists for this group and for another, with that group's name. */
  readonly sharedAddresses: readonly string[]
  /** Whether it has restarted, and still waits for groups. */
  readonly isPartial: boolean
  /** The first log of each broker name; empty if it was not asked. */
  readonly firstLogIds: ReadonlyMap<string, string>
}

export type OnListed = (term: LeaderTerm, listing: GroupListing) => void

/** Keeps the records of the cluster's broker groups (src/protocol/groupRecords.ts) in the log. */
export function clusterGroups(broker: ClusterContext, onListed: OnListed = () => {}): Feature {
  const sync = (address: string): void => void broker.term.find(GroupSync)?.sync(address)
  broker.registration.onRegistered = sync
  broker.registration.peersAt = address => broker.term.find(GroupSync)?.peersAt(address) ?? []
  broker.client.onRequest(RequestCode.PUT_KV_CONFIG, (_request, { remoteAddress }) => {
    sync(remoteAddress)
    return null
  })
  return {
    lead(term) {
      const groups = term.hold(new GroupSync(broker, term, onListed))
      term.every(SYNC_MS, () => groups.syncAll())
    },
    handlers: () => ({
      async UPDATE_BROKER_GROUP({ header: { brokerName, record: text } }) {
        const record = parseGroupRecord(text, broker.platform.clock.wallMs())
        if (record === undefined || brokerName.length > NAME_CHARACTERS_MAX)
          return response(ResponseCode.SYSTEM_ERROR, 'this is not the record of a broker group')
        await broker.term.get(GroupSync).change(brokerName, record)
        return response(ResponseCode.SUCCESS)
      }
    }),
    metrics(families) {
      const groups = broker.term.isActive ? [...recordedGroups(broker)] : []
      const members = groups.filter(([, { state }]) => state !== 'removed')
      const missing = missingGroups(broker)
      families.gauge(
        'ledgermq_broker_group_missing',
        '1 for a broker group of the cluster that no name server lists, else 0; from the leaders',
        members.map(([name]) => [{ broker_name: name }, Number(missing.includes(name))])
      )
      families.gauge(
        'ledgermq_broker_group_read_only',
        '1 for a broker group of the cluster after wipeWritePerm, else 0; from the leaders',
        members.map(([name, { state }]) => [{ broker_name: name }, Number(isReadOnly(state))])
      )
    }
  }
}

/** Returns the cluster's groups that no responding name server lists; none on a follower. */
export function missingGroups({ term }: ClusterContext): string[] {
  return term.find(GroupSync)?.missing() ?? []
}

/** Describes the addresses that this group shares with another; none on a follower. */
export function sharedAddresses({ term }: ClusterContext): string[] {
  return term.find(GroupSync)?.sharedAddresses() ?? []
}

/** Starts to compare the list of groups with the name servers. */
export function syncGroups({ term }: ClusterContext): void {
  term.find(GroupSync)?.syncAll()
}

/**
 * Changes this group's state, unless its record no longer has this version. Rejects like
 * `LeaderTerm.execute`.
 */
export function advanceGroup(term: LeaderTerm, version: number, state: GroupState): Promise<void> {
  return term.get(GroupSync).advance(version, state)
}

/**
 * Resolves to what the name servers list. A new group first leaps if one knows a former log of it.
 * Rejects if none responds, or like `LeaderTerm.execute`.
 */
export async function queryNameServers(
  broker: ClusterContext,
  term: LeaderTerm
): Promise<GroupListing[]> {
  const isNew = isJoining(broker.store)
  const listings: GroupListing[] = []
  const queries = broker.config.settings.nameServers.map(async address => {
    listings.push(await queryGroups(broker, address, isNew))
  })
  if (queries.length > 0) await Promise.any(queries).catch(() => queries[0])
  await settlesWithin(broker.platform.clock, NAME_SERVERS_WAIT_MS, Promise.allSettled(queries))
  if (isNew) await term.get(GroupSync).checkName(listings)
  return listings
}

/** Returns whether this new group cannot know yet whether clients have offsets of a former one. */
export function awaitsNameCheck({ term, store }: ClusterContext): boolean {
  return isJoining(store) && term.find(GroupSync)?.isNameChecked === false
}

interface NameServerState {
  /** Whether it has a log id for this group, which this leader has compared with its own. */
  hasLogId?: boolean
  /** The broker names that it lists; null if it did not respond. */
  listed: ReadonlySet<string> | null
  /** The last such names that were complete, unlike those just after its restart. */
  lastListed?: ReadonlySet<string>
  sharedAddresses?: readonly string[]
  isBusy: boolean
  isDue: boolean
  hasFailed: boolean
}

/** Exchanges records with each name server independently, so that a slow one delays no other. */
class GroupSync {
  isNameChecked: boolean = false
  readonly #broker: ClusterContext
  readonly #term: LeaderTerm
  /** The name servers with which this leader has registered. */
  readonly #nameServers = new Map<string, NameServerState>()
  readonly #writing = new Mutex()
  readonly #onListed: OnListed

  constructor(broker: ClusterContext, term: LeaderTerm, onListed: OnListed) {
    this.#onListed = onListed
    this.#broker = broker
    this.#term = term
  }

  missing(): string[] {
    const lists = [...this.#nameServers.values()].flatMap(({ listed }) => listed ?? [])
    if (lists.length === 0) return []
    return otherGroups(this.#broker).filter(name => !lists.some(list => list.has(name)))
  }

  sharedAddresses(): string[] {
    const responding = [...this.#nameServers.values()].filter(({ listed }) => listed !== null)
    return [...new Set(responding.flatMap(({ sharedAddresses = [] }) => sharedAddresses))]
  }

  /** Returns the other groups, except those that the name server is known to miss. */
  peersAt(address: string): string[] {
    const listed = this.#nameServers.get(address)?.lastListed
    return otherGroups(this.#broker).filter(name => listed?.has(name) !== false)
  }

  /** Commits an operator's change, which also replaces a record that the operator has not seen. */
  async change(brokerName: string, record: GroupRecord): Promise<void> {
    await this.#writing.run(() => {
      const known = STORED_GROUPS.get(this.#broker.store.tables, brokerName)
      const version = Math.max(record.version, (known?.version ?? 0) + 1)
      // These states come from the group itself, which may have revoked them since.
      const next = isFenced(record.state) ? record : { ...record, version }
      return this.#merge(new Map([[brokerName, next]]))
    })
  }

  advance(version: number, state: GroupState): Promise<void> {
    return this.#writing.run(async () => {
      const known = ownRecord(this.#broker)
      if (known.version !== version) return
      // With the lowest possible version, it loses to an operator's change that is on its way.
      const record = { ...known, state, version: version + 1 }
      await this.#merge(new Map([[this.#broker.config.settings.brokerName, record]]))
    })
  }

  async checkName(listings: readonly GroupListing[]): Promise<void> {
    await this.#writing.run(async () => {
      for (const listing of listings) await this.#leapIfReplacing(listing)
    })
    this.isNameChecked = true
  }

  async #leapIfReplacing({ records, firstLogIds }: GroupListing): Promise<void> {
    const { store, config } = this.#broker
    const { brokerName } = config.settings
    const { logId } = store.raft.status()
    // The other groups restore only the record at a new name server, and not the log id.
    const hasFormerRecord = records.has(brokerName) && !STORED_GROUPS.has(store.tables, brokerName)
    if (hasFormerRecord || !isSameOrigin(firstLogIds.get(brokerName) ?? logId, logId))
      await leapOverFormerLog(this.#broker, this.#term)
  }

  /**
   * Returns the records, with the former name of a renamed store as removed: nothing is missing.
   * Only the first exchange does so, because a copy of a disk has the log of a group that goes on.
   */
  #withoutFormerName({ records, leaders, firstLogIds }: GroupListing): Map<string, GroupRecord> {
    const { store, config, platform, address } = this.#broker
    const result = new Map(records)
    if (STORED_GROUPS.has(store.tables, config.settings.brokerName)) return result
    const { logId } = store.raft.status()
    for (const [name, record] of records) {
      const isOwn =
        isSameOrigin(firstLogIds.get(name) ?? '', logId) && STORED_GROUPS.has(store.tables, name)
      if (isOwn && (leaders.get(name) ?? address) === address)
        result.set(name, nextGroupRecord(record, 'removed', platform.clock.wallMs()))
    }
    return result
  }

  syncAll(): void {
    for (const address of this.#nameServers.keys()) void this.sync(address)
  }

  /** Exchanges records now, or after the running exchange. Never rejects. */
  async sync(address: string): Promise<void> {
    const { config, logger, registration } = this.#broker
    // A broker that clients do not see must not change the record of the one that has its name.
    if (!config.settings.nameServers.includes(address) || registration.conflictingAddress !== null)
      return void this.#nameServers.delete(address)
    const fresh = { listed: null, isBusy: false, isDue: false, hasFailed: false }
    const state: NameServerState = this.#nameServers.get(address) ?? fresh
    this.#nameServers.set(address, state)
    state.isDue = true
    if (state.isBusy) return
    state.isBusy = true
    while (state.isDue && this.#term.isActive) {
      state.isDue = false
      try {
        await this.#exchange(address, state)
        state.hasFailed = false
      } catch (error) {
        // The registration reports a name server that does not respond.
        if (state.listed !== null && !state.hasFailed && this.#term.isActive)
          logger.warn("LMQ3590: Failed to record the cluster's broker groups; retrying", {
            nameServer: address,
            reason: reasonOf(error)
          })
        state.hasFailed = true
      }
    }
    state.isBusy = false
  }

  async #exchange(address: string, state: NameServerState): Promise<void> {
    const namespace = GROUP_RECORDS
    const { brokerName } = this.#broker.config.settings
    const withLogId = state.hasLogId !== true
    const listing = await queryGroups(this.#broker, address, withLogId).catch((error: unknown) => {
      state.listed = null
      throw error
    })
    const remote = listing.records
    state.sharedAddresses = listing.sharedAddresses
    state.listed = new Set(listing.leaders.keys())
    if (!listing.isPartial && listing.leaders.get(brokerName)) state.lastListed = state.listed
    // A name server that has restarted may have lost its file too.
    if (!withLogId && !remote.has(brokerName)) [state.hasLogId, state.isDue] = [false, true]
    await this.#writing.run(async () => {
      await this.#leapIfReplacing(listing)
      await this.#merge(this.#withoutFormerName(listing))
    })
    this.#onListed(this.#term, listing)
    const newer = [...recordedGroups(this.#broker)].filter(([name, record]) =>
      supersedes(record, remote.get(name))
    )
    for (const [key, record] of newer) {
      const fields = { namespace, key, value: groupRecordText(record) }
      await callNameServer(this.#broker, address, requestOf(RequestCode.PUT_KV_CONFIG, fields))
    }
    if (!withLogId) return
    const { firstLogIds } = listing
    const isComplete =
      !needsCopy(firstLogIds) || (await copyEntries(this.#broker, address, firstLogIds))
    const { logId } = this.#broker.store.raft.status()
    const entry = { namespace: GROUP_LOGS, key: brokerName, value: logId, ifAbsent: true }
    // The first id stays, so an empty broker that takes the name cannot make that log leap.
    if (!firstLogIds.has(brokerName))
      await callNameServer(this.#broker, address, requestOf(RequestCode.PUT_KV_CONFIG, entry))
    state.hasLogId = isComplete
  }

  /** Commits the records that are newer than those in the log, and makes this group a member. */
  async #merge(records: ReadonlyMap<string, GroupRecord>): Promise<void> {
    const { store, config, registration, logger } = this.#broker
    const { brokerName, clusterName } = config.settings
    const { tables } = store
    // A store that was restored under another name knows the groups of another installation.
    if (!STORED_GROUPS.has(tables, brokerName))
      for (const name of [...STORED_GROUPS.keys(tables)])
        await this.#term.execute(STORED_GROUPS.put(name, null), CLUSTER)
    const own = [brokerName, this.#ownRecord(records.get(brokerName))] as const
    for (const [name, record] of [own, ...records]) {
      const known = STORED_GROUPS.get(tables, name)
      const fits = STORED_GROUPS.size(tables) < RECORDS_MAX && name.length <= NAME_CHARACTERS_MAX
      if (known === undefined && (record.cluster !== clusterName || !fits)) continue
      if (!supersedes(record, known)) continue
      await this.#term.execute(STORED_GROUPS.put(name, record), CLUSTER)
      if (record.state !== known?.state)
        logger.info('Broker group recorded', { brokerName: name, state: record.state })
      if (name === brokerName && record.version > 0) registration.tableChanged()
      this.syncAll()
    }
  }

  /** Returns this group's newest record. A removed group that runs joins again, as it was. */
  #ownRecord(offered: GroupRecord | undefined): GroupRecord {
    const { store, config, platform } = this.#broker
    const { brokerName, clusterName: cluster } = config.settings
    const first: GroupRecord = { version: 0, state: 'active', cluster }
    const stored = STORED_GROUPS.get(store.tables, brokerName) ?? first
    const newest = offered !== undefined && supersedes(offered, stored) ? offered : stored
    if (newest.state !== 'removed' && newest.cluster === cluster) return newest
    const { state } = [newest, stored].find(each => each.state !== 'removed') ?? first
    return nextGroupRecord({ ...newest, cluster }, state, platform.clock.wallMs())
  }
}

/** Rejects if the name server does not respond, or rejects a request. */
export async function queryGroups(
  broker: ClusterContext,
  address: string,
  withLogId = false
): Promise<GroupListing> {
  const [texts, firstLogIds] = await Promise.all([
    queryKvList(broker, address, GROUP_RECORDS),
    withLogId ? queryKvList(broker, address, GROUP_LOGS) : new Map<string, string>()
  ])
  const records = parseGroupRecords(texts, broker.platform.clock.wallMs())
  const info = await callNameServer(broker, address, requestOf(RequestCode.GET_BROKER_CLUSTER_INFO))
  const { brokerAddrTable, awaitedGroups } = ClusterInfo.decode(info.body)
  const groups = [...brokerAddrTable]
  const leaders = new Map(groups.map(([name, { brokerAddrs }]) => [name, brokerAddrs.get(0)]))
  const { brokerName } = broker.config.settings
  const own = new Set(brokerAddrTable.get(brokerName)?.brokerAddrs.values())
  const sharedAddresses = groups.flatMap(([name, { brokerAddrs }]) =>
    [...brokerAddrs.values()].flatMap(at =>
      name !== brokerName && own.has(at) ? `${at} is also advertised by ${name}` : []
    )
  )
  return { records, leaders, sharedAddresses, isPartial: Boolean(awaitedGroups), firstLogIds }
}
