/** The events that a run injects, and the failures and conditions that each explains. */

/** For each cause, how long its effects may outlast it, ms. */
export const AFTERMATH_MS = {
  /** A broker's process is down. Its subject is the broker's address. */
  memberDown: 1_000,
  /** A group's leader has stopped, or the group has lost or regained its majority. */
  failover: 10_000,
  /** A leader has lost its followers. Routes that were polled before lead to its address for 30 s. */
  deposed: 35_000,
  /** Most members of a group are down. */
  outage: 10_000,
  /**
   * A member of a group has lost its store, and must be added again. It forwards nothing until it
   * has the group's key. Its subject is its address.
   */
  memberWiped: 10_000,
  /** A single broker has started with an empty store. */
  storeLost: 0,
  /** More is sent than the disks can keep for `fileReservedTime`. */
  smallDisk: 0,
  /** A consumer group has offsets in a topic, and does not read it or has just begun to. */
  backlog: 15_000,
  /** A consumer group is behind in a topic. Its subject is `topic group`. */
  debt: 15_000,
  /**
   * A consumer was killed while it had locks or leases, which last for a minute. An orderly one
   * that closes during an outage cannot release its locks either.
   */
  consumerKilled: 65_000,
  /** Members of a consumer group have different subscriptions. */
  rollout: 0,
  /** `fileReservedTime` is a few seconds at most. */
  shortRetention: 0,
  /** Processes, links, name servers or disks fail, or are slow. */
  disturbance: 0,
  /** The model skips time while a disk operation runs. */
  timeSkip: 0,
  /** Writes fail, or the disks are filled at once. */
  diskFault: 0,
  /** Stored bytes are changed or lost. */
  damage: 0,
  clockFault: 0,
  bucketFault: 0
} as const

export type Cause = keyof typeof AFTERMATH_MS

const BACKLOG: readonly Cause[] = ['backlog', 'consumerKilled', 'shortRetention', 'diskFault']

/** The causes of conditions that must clear when their cause ends. No run may raise any other. */
export const CAUSES_OF: Readonly<Record<string, readonly Cause[]>> = {
  // A member that returns gets the entries that it has missed before it applies their trims.
  diskFull: ['diskFault', 'memberDown'],
  diskFillsUp: ['smallDisk', 'diskFault'],
  otherFilesFillDisk: ['diskFault'],
  diskTooSmall: ['diskFault'],
  // Their limits are fractions of the disk.
  compactedFull: ['diskFault'],
  writesFail: ['diskFault'],
  backlogHoldsLog: BACKLOG,
  backlogAtRisk: BACKLOG,
  backlogFillsDisk: BACKLOG,
  tieredUploadLag: ['bucketFault'],
  tieredBacklogFillsDisk: ['bucketFault'],
  objectStoreUnavailable: ['bucketFault'],
  objectStoreUnsuitable: ['bucketFault'],
  tieredObjectsLost: ['bucketFault'],
  tieredIndexing: ['bucketFault'],
  damagedFiles: ['damage'],
  entriesLost: ['damage'],
  leaderUnlisted: ['disturbance'],
  nameServerFails: ['disturbance'],
  nameHeldByOther: ['disturbance'],
  memberRejected: ['memberWiped', 'disturbance'],
  slowDisk: ['disturbance', 'timeSkip'],
  slowLink: ['disturbance'],
  processStalls: ['disturbance'],
  preferredLeaderFails: ['disturbance'],
  clockSkew: ['clockFault', 'disturbance'],
  clientsAtRisk: ['rollout'],
  groupMissing: ['outage', 'disturbance'],
  metadataAwaited: ['disturbance'],
  metadataNotShared: ['disturbance'],
  metadataDiffers: ['disturbance']
}

/** The causes of conditions that report a past event, and stay for hours. */
export const PAST_CAUSES_OF: Readonly<Record<string, readonly Cause[]>> = {
  retentionCutShort: ['smallDisk', 'diskFault'],
  deletedUnconsumed: ['backlog', 'diskFault'],
  expiredUnconsumed: ['shortRetention'],
  tieredGap: ['diskFault'],
  nameTakenOver: ['storeLost', 'damage'],
  // The operator of a run removes members at the Raft node, which records no removal.
  membersMissing: ['disturbance', 'storeLost', 'damage'],
  consumersMoved: ['storeLost', 'damage'],
  messagesSkipped: ['rollout'],
  clocksSetBack: ['clockFault']
}
