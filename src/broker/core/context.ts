import type { Logger, OwnMachine, Platform, ProtectedMode } from '../../platform/index.ts'
import type { RemotingClient, RemotingServer } from '../../remoting/index.ts'
import type { Store } from '../../store/index.ts'
import type { LiveConfig } from '../config/index.ts'
import type { Audit, Gate } from './access.ts'
import type { Admission } from './admission.ts'
import type { ConsumeHooks } from './consumeHooks.ts'
import type { LeaderTerm } from './leaderTerm.ts'
import type { FairLimits } from './limits/index.ts'
import type { MemberLinks } from './members/memberLinks.ts'
import type { Metering } from './metering.ts'
import type { Secrets } from './secrets/index.ts'
import type { BrokerStats, MemoryReports, RuntimeRates } from './stats/index.ts'

/**
 * The parts of a broker that every layer may use. Each higher layer extends it with its own
 * services. A service picks the parts that it needs. Brokers in one process share none of them.
 */
export interface CoreContext {
  readonly platform: Platform
  readonly logger: Logger
  readonly config: LiveConfig
  readonly store: Store
  /** Passwords and keys in the log. */
  readonly secrets: Secrets
  readonly server: RemotingServer
  /** Connections to name servers and other groups. */
  readonly client: RemotingClient
  /** Connections to the other members. */
  readonly members: MemberLinks
  /** Limits that clients share. */
  readonly limits: FairLimits
  /** Quotas of accounts. */
  readonly quotas: Metering
  /** What features add to pulls and consumer offsets. */
  readonly consumeHooks: ConsumeHooks
  readonly stats: BrokerStats
  /** Messages stored and pulled per second, and the utilization of the event loop. */
  readonly rates: RuntimeRates
  readonly memoryReports: MemoryReports
  /** Decides who may connect at all. */
  readonly protectedMode: ProtectedMode
  readonly ownMachine: OwnMachine
  /** Decides what clients may do; everything if no access control is configured. */
  readonly gate: Gate
  readonly admission: Admission
  readonly audit: Audit
  /** `brokerIP1:port`, as clients and name servers know it. It can change at run time. */
  readonly address: string
  /** `host:port` at which other servers reach this broker without `address`. */
  readonly internalAddress: string
  /** `address` as 8 or 20 bytes: the store host of messages. */
  readonly storeHost: Buffer
  /**
   * The current leader term; an ended one while this member does not lead. All writes go through
   * it. Read it once, at the start of an operation, and before the state on which they depend.
   */
  readonly term: LeaderTerm
}
