import type { Stalls } from '../../platform/index.ts'
import type { MetadataContext } from '../metadata/context.ts'
import type { MemberAdmission } from './admission.ts'
import type { RunLocally } from './forward/forwarder.ts'
import type { Identity } from './registration/identity.ts'
import type { Registration } from './registration/registration.ts'

/** This broker's role in its group, and towards name servers. */
export interface ClusterContext extends MetadataContext {
  readonly registration: Registration
  readonly identity: Identity
  readonly admission: MemberAdmission
  /** See `Member`. */
  readonly member: {
    readonly stalls: Stalls
    readonly hold: RunLocally
    readonly run: RunLocally
    isRoutable(): boolean
    /** Returns 0 while this node leads and accepts writes, else the number in dLegerSelfId + 1. */
    brokerId(): number
    /**
     * Returns the role for GET_BROKER_CONFIG (26): a group's leader is SYNC_MASTER, its followers
     * are SLAVE.
     */
    role(): 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE'
  }
}
