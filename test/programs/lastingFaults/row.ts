import type { Cluster } from './cluster.ts'

export interface FaultContext {
  /** The roles when the fault begins. */
  readonly members: readonly [leader: string, follower: string, ...others: string[]]
  /** Whether the fault should go on. */
  lasts(): boolean
  /** Records how long a client of the row's own waited for a delivery, in ms. */
  delivered(ms: number): void
}

/** Begins a fault, or keeps it up while it lasts. May resolve to a note for the table. */
// biome-ignore lint/suspicious/noConfusingVoidType: most faults have nothing to report
export type LastingFault = (moment: FaultContext) => Promise<string | void>

/** One lasting fault, and the goals for it besides those of all rows. */
export interface Row {
  readonly name: string
  readonly title: string
  /** Whether RocketMQ cannot run it. */
  readonly ownOnly?: true
  /** Whether it disturbs other rows, so that it runs alone. */
  readonly alone?: true
  /** Size of the group; 3 by default. */
  readonly members?: number
  /** Further lines of the brokers' configuration. */
  readonly settings?: readonly string[]
  readonly topics?: readonly string[]
  readonly gapMsMax?: number
  readonly deliveryMsMax?: number
  /** Downloads what the row needs: the run itself has no network. */
  install?(): Promise<void>
  /** Runs before the load begins. */
  prepare(cluster: Cluster): LastingFault | Promise<LastingFault>
}
