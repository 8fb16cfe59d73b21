import type { AccessGate } from '../../access/index.ts'
import type { Logger, Platform } from '../../platform/index.ts'
import type { RemotingCommand, SetAside } from '../../protocol/index.ts'
import type { RemotingClient, RemotingServer } from '../../remoting/index.ts'
import type { Store } from '../../store/index.ts'
import type { CopiedMaster } from '../cluster/copiedMaster.ts'
import type { Registration } from '../cluster/registration/index.ts'
import type { LiveConfig } from '../config/index.ts'
import type { PullHolds } from '../consume/pull/holds.ts'
import type { Caller } from '../core/caller.ts'
import type { LargeAnswers } from '../core/largeAnswers.ts'
import type { FairLimits } from '../core/limits/index.ts'
import type { MemberLinks } from '../core/members/memberLinks.ts'
import type { BrokerStats, RuntimeRates } from '../core/stats/index.ts'
// Imported from their files, since the index.ts of these folders also exports handlers, which need
// this context.
import type { ConsumerTable } from '../metadata/clients/consumers.ts'
import type { ProducerTable } from '../metadata/clients/producers.ts'
import type { FilterCache } from '../metadata/filter/index.ts'
import type { ForbiddenReads, GroupService } from '../metadata/groups/index.ts'
import type { ActingLocks } from '../metadata/locks/actingLocks.ts'
import type { OffsetService } from '../metadata/offsets/offsetService.ts'
import type { PendingResets } from '../metadata/offsets/pendingResets.ts'
import type { OtherGroups } from '../metadata/staticTopics/otherGroups.ts'
import type { TopicService } from '../metadata/topics/index.ts'
import type { AccessControl } from '../security/acl/index.ts'
import type { AccountChanges, AuthService } from '../security/auth/index.ts'

export interface LightUse {
  /**
   * Resolves when the group uses light queues. Rejects with LimitReachedError while a member runs a
   * version that does not know them, else as `Store.execute`. Leader only.
   */
  begin(): Promise<void>
  /** Removes all lite topics of a parent. Leader only. */
  clear(parent: string): Promise<void>
  /** Answers the NOTIFICATION of a lite consumer; null if it is held. Leader only. */
  notify(request: RemotingCommand, caller: Caller): Promise<RemotingCommand | null>
}

/** This broker's part in takeovers between sites. */
export interface SiteState {
  /** Why the lease of `siteWitness` is over, so that no writes are taken; null if it is not. */
  readonly leaseProblem: string | null
  /** Whether this broker is empty, and has to join the other site as a slave. */
  readonly follows: boolean
  /** See `RestoredStore`. */
  readonly restored: { readonly awaitsMembers: boolean }
  /** Returns the stores that were set aside and are still on the disk. */
  setAside(): Promise<SetAside[]>
}

/**
 * Parts of a broker, as its handlers see them. A service takes only those that it needs, with
 * `Pick`. Brokers in one process share none of them.
 */
export interface BrokerContext {
  readonly platform: Platform
  readonly logger: Logger
  readonly config: LiveConfig
  readonly store: Store
  readonly server: RemotingServer
  /** Connections to name servers and other groups. */
  readonly client: RemotingClient
  /** Connections to the other members. */
  readonly members: MemberLinks
  readonly producers: ProducerTable
  readonly consumers: ConsumerTable
  readonly topics: TopicService
  readonly groups: GroupService
  /** Limits shared by clients. */
  readonly limits: FairLimits
  /** Topics that groups may not read. */
  readonly forbidden: ForbiddenReads
  /** Lite topics and light queues. */
  readonly lite: LightUse
  readonly offsets: OffsetService
  /** Offset resets of which consumers have not been told. */
  readonly resets: PendingResets
  readonly holds: PullHolds
  /** Compiled SQL92 expressions. */
  readonly filters: FilterCache
  readonly stats: BrokerStats
  /** Messages stored and pulled per second. */
  readonly rates: RuntimeRates
  readonly registration: Registration
  readonly largeAnswers: LargeAnswers
  /** The RocketMQ master that the group copies; null if there is none. */
  readonly migration: CopiedMaster | null
  readonly sites: SiteState
  /** Connections to the other broker groups of the cluster. */
  readonly otherGroups: OtherGroups
  /** Accounts of 4.x; null if `aclEnable` is off. */
  readonly access: AccessControl | null
  /** Users and policies of 5.3. */
  readonly auth: AuthService
  /** Decides what clients may do; everything if no access control is configured. */
  readonly gate: AccessGate
  readonly accountChanges: AccountChanges
  /** `brokerIP1:port`, as clients and name servers know it. */
  readonly address: string
  /** `address` as 8 or 20 bytes: the store host of messages. */
  readonly storeHost: Buffer
  /** Wall clock time of the start, ms. */
  readonly startedMs: number
  /** Returns 0 while this node leads and accepts writes, else the number in dLegerSelfId + 1. */
  brokerId(): number
  /** Returns whether this node leads and accepts writes. */
  isLeader(): boolean
  /** Returns whether this is a slave whose master is gone. */
  lacksMaster(): boolean
  /** Locks that this slave grants while it acts as master; null if it does not. */
  readonly actingLocks: ActingLocks | null
  /** Returns whether this is a SYNC_MASTER without a slave. */
  lacksSlave(): boolean
  /**
   * Returns whether all consumers of the group have had time for a heartbeat since this member
   * started. Before, the others know them better.
   */
  knowsConsumers(): boolean
  /**
   * Returns the role for GET_BROKER_CONFIG (26): a group's leader is SYNC_MASTER, its followers are
   * SLAVE.
   */
  role(): 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE'
}
