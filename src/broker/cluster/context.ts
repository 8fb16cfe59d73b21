import type { Stalls } from '../../platform/index.ts'
import type { QuarantinedStore } from '../../protocol/index.ts'
import type { AdmissionRule } from '../core/admission.ts'
import type { SecurityContext } from '../features/accounts/context.ts'
import type { CopiedMaster } from '../features/migration/copiedMaster.ts'
import type { MemberAdmission } from './admission.ts'
import type { RunLocally } from './forward/index.ts'
import type { Registration } from './registration/registration.ts'

/** This broker's state in failovers between sites. */
export interface SiteState {
  /** Why the `siteWitness` lease has expired, which blocks writes; null if it has not. */
  readonly leaseProblem: string | null
  readonly expiredLease: AdmissionRule
  /** Whether this broker is empty, and has to join the other site as a slave. */
  readonly follows: boolean
  /** See `RestoredStore`. */
  readonly restored: {
    readonly isOutdated: boolean
    awaitedGroups: string | null
    readonly unconfirmed: AdmissionRule
    markUpdated(): Promise<void>
  }
  /** Returns the quarantined stores that are still on the disk. */
  quarantinedStores(): Promise<QuarantinedStore[]>
}

/** This broker's role in its group, and towards name servers and other sites. */
export interface ClusterContext extends SecurityContext {
  readonly registration: Registration
  /** The RocketMQ master that the group copies; null if there is none. */
  readonly migration: CopiedMaster | null
  readonly sites: SiteState
  readonly admission: MemberAdmission
  /** See `Member`. */
  readonly member: {
    readonly stalls: Stalls
    readonly hold: RunLocally
    readonly run: RunLocally
    isRoutable(): boolean
  }
  /** Returns 0 while this node leads and accepts writes, else the number in dLegerSelfId + 1. */
  brokerId(): number
  /** Returns whether this is a slave whose master is unavailable. */
  lacksMaster(): boolean
  /** Returns whether this is a SYNC_MASTER without a slave. */
  lacksSlave(): boolean
  /**
   * Returns the role for GET_BROKER_CONFIG (26): a group's leader is SYNC_MASTER, its followers are
   * SLAVE.
   */
  role(): 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE'
}
