import { bytesText } from '../../../platform/index.ts'
import { quarantinedText } from '../../../protocol/index.ts'
import type { MemberStatus } from '../../../raft/index.ts'
import type { LossCause } from '../../../store/index.ts'
import { fullDiskText } from '../../core/fullDisk.ts'
import { topRetainedUsage, topSessionUsage } from '../../features/consuming/gateways/index.ts'
import {
  compactedBytesFree,
  compactedBytesMax
} from '../../features/sending/compaction/compaction.ts'
import type { MemberContext } from '../context.ts'
import { backupAgeMs } from './backups.ts'
import {
  clientCertificates,
  expired,
  expiring,
  memberCertificates,
  unreadable
} from './certificates.ts'
import { clientConditions } from './clientsAtRisk.ts'
import { clusterConditions } from './cluster.ts'
import { configurationConditions } from './configuration.ts'
import { memoryConditions } from './memory.ts'
import {
  failingPreferredLeader,
  recurringStalls,
  saturatedLeader,
  slowDisk,
  slowLinks
} from './slowMembers.ts'
import { isFull, storageConditions, unfinishedConditions } from './storage.ts'
import { bucketProblem, indexingLeft, uploadLag } from './tieredStorage.ts'

/**
 * A state that needs an operator's attention. Each entry in the list below becomes a log line, a
 * finding of `mqadmin check`, a value of the metric `ledgermq_condition`, and an alert. A test
 * requires a row with its remedy in docs/operating/monitoring.md.
 */
export interface Condition {
  /**
   * Stable code that begins the log line and the finding; listed in src/admin/codes/conditions.ts.
   */
  readonly code: `LMQ${number}`
  /** Label value of the metric, in camel case. */
  readonly name: string
  /** `critical`: clients are rejected, or will be soon. */
  readonly severity: 'warning' | 'critical'
  /** Text of the log line and of the finding of `mqadmin check`. It is constant. */
  readonly says: string
  /**
   * Whether it applies to all members alike. If so, only the leader reports it to `mqadmin check`.
   */
  readonly ofGroup?: boolean
  /**
   * Returns the details if the condition is active on this broker ('' if there are none), or null
   * if it is not. It is called every few seconds, so it must only read state that is already known.
   */
  find(broker: MemberContext): string | null | Promise<string | null>
}

const HOUR_MS = 3_600_000
const MIB = 1024 * 1024
/** Maximum number of topics with lost messages in a finding. The broker's log lists more. */
const LISTED_TOPICS_MAX = 3
/** Clock skew below this is ignored, in ms. */
const CLOCK_SKEW_MIN_MS = 1_000

export const conditions: readonly Condition[] = [
  {
    code: 'LMQ4001',
    name: 'diskFull',
    severity: 'critical',
    says: 'The disk is full',
    find: broker => (isFull(broker.store) ? fullDiskText(broker) : null)
  },
  {
    code: 'LMQ4002',
    name: 'diskFillsUp',
    severity: 'warning',
    says: 'The disk is nearly full',
    find({ store }) {
      const { isNearlyFull, usedPercent, freeBytes } = store.diskUsage
      const isActive = isNearlyFull && !isFull(store)
      return isActive ? `${usedPercent} % used, ${bytesText(freeBytes)} free` : null
    }
  },
  {
    code: 'LMQ4003',
    name: 'otherFilesFillDisk',
    severity: 'warning',
    says: 'Files of other programs fill the disk',
    find({ store }) {
      const { foreignBytes } = store.diskUsage
      return foreignBytes > 0 ? `${Math.ceil(foreignBytes / MIB)} MiB` : null
    }
  },
  {
    code: 'LMQ4004',
    name: 'diskTooSmall',
    severity: 'warning',
    says: "The disk is smaller than the others', and too small for the group's log",
    find: ({ store }) => (store.diskUsage.trimTo > 0 ? store.diskUsage.smaller : null)
  },
  {
    code: 'LMQ4005',
    name: 'retentionCutShort',
    severity: 'warning',
    says: 'Messages were deleted before fileReservedTime, because the disks are too small',
    ofGroup: true,
    find: broker => recentLosses(broker, 'early')
  },
  {
    code: 'LMQ4006',
    name: 'tieredUploadLag',
    severity: 'warning',
    says: 'Uploads to tiered storage lag behind the log, which the disks must retain',
    ofGroup: true,
    find: ({ store }) => uploadLag(store)
  },
  {
    code: 'LMQ4007',
    name: 'tieredBacklogFillsDisk',
    severity: 'critical',
    says: 'Segments that are not uploaded to tiered storage fill the disks, so sends will be rejected',
    ofGroup: true,
    find: ({ store }) => store.tiered.blocker
  },
  {
    code: 'LMQ4008',
    name: 'tieredGap',
    severity: 'warning',
    says: 'Messages were deleted to free disk space before they were uploaded to tiered storage',
    ofGroup: true,
    find: broker => recentLosses(broker, 'gap')
  },
  {
    code: 'LMQ4009',
    name: 'objectStoreUnavailable',
    severity: 'warning',
    says: 'Objects in tiered storage cannot be read or deleted',
    find: ({ store }) => bucketProblem(store)
  },
  {
    code: 'LMQ4010',
    name: 'objectStoreUnsuitable',
    severity: 'warning',
    says: 'The object store for tiered storage has not passed the probe, so this member uploads nothing',
    find: ({ store }) => store.tiered.status?.probeProblem ?? null
  },
  {
    code: 'LMQ4011',
    name: 'tieredObjectsLost',
    severity: 'critical',
    says: 'Objects in tiered storage are missing or damaged',
    ofGroup: true,
    find: ({ store }) => store.tiered.status?.lostObjects ?? null
  },
  {
    code: 'LMQ4012',
    name: 'tieredIndexing',
    severity: 'warning',
    says: 'This member has not indexed all of tiered storage yet',
    find: ({ store }) => indexingLeft(store)
  },
  {
    code: 'LMQ4013',
    name: 'deletedUnconsumed',
    severity: 'warning',
    says: 'Unconsumed messages were deleted to free disk space',
    ofGroup: true,
    find: broker => recentLosses(broker, 'disk')
  },
  {
    code: 'LMQ4014',
    name: 'expiredUnconsumed',
    severity: 'warning',
    says: 'Unconsumed messages have expired',
    ofGroup: true,
    find: broker => recentLosses(broker, 'expired')
  },
  {
    code: 'LMQ4015',
    name: 'messagesDropped',
    severity: 'warning',
    says: 'Delayed or retried messages could not be delivered and were dropped',
    ofGroup: true,
    find: broker => recentLosses(broker, 'dropped')
  },
  {
    code: 'LMQ4016',
    name: 'transactionsDiscarded',
    severity: 'warning',
    says: 'Transactions were abandoned because no producer committed or rolled them back',
    ofGroup: true,
    find: broker => recentLosses(broker, 'transaction')
  },
  {
    code: 'LMQ4130',
    name: 'commitsTooLate',
    severity: 'warning',
    says: 'Messages are lost because producers committed them after transactionGraceMillis',
    ofGroup: true,
    find: broker => recentLosses(broker, 'lateCommit')
  },
  {
    code: 'LMQ4017',
    name: 'sessionsFull',
    severity: 'critical',
    says: 'The quota for MQTT sessions is exhausted',
    find: ({ store }) => topSessionUsage(store.tables)
  },
  {
    code: 'LMQ4018',
    name: 'retainedFull',
    severity: 'warning',
    says: 'A topic has exhausted its quota for retained messages',
    find: ({ store }) => topRetainedUsage(store.tables)
  },
  {
    code: 'LMQ4019',
    name: 'compactedFull',
    severity: 'warning',
    says: 'A compacted topic has nearly exhausted its quota',
    ofGroup: true,
    find(broker) {
      const { usage } = broker.store.tables.compacted
      const { owner, count } = usage.largest() ?? { owner: '', count: 0 }
      if (compactedBytesFree(broker, owner) >= 0) return null
      const max = compactedBytesMax(broker)
      return `${owner} keeps ${count} bytes, all together ${usage.total}, maxCompactedBytes is ${max}`
    }
  },
  {
    code: 'LMQ4020',
    name: 'damagedFiles',
    severity: 'warning',
    says: 'Files are damaged',
    find({ store }) {
      const moved = store.writeOffs.lackingFiles()
      if (moved.length > 0)
        return `${moved.length} files of moved messages, first ${moved[0]!.name}`
      const { queueBlocks, indexRuns } = store.runtime().damage
      const { length } = store.raft.log.lost.faults
      if (queueBlocks + indexRuns === 0) return length === 0 ? null : `${length} entries of the log`
      return `${queueBlocks} blocks of queues, ${indexRuns} files of the key index`
    }
  },
  {
    code: 'LMQ4070',
    name: 'entriesLost',
    severity: 'critical',
    says: 'Entries of the log are damaged or deleted, and no member has repaired them',
    find: ({ store }) => store.writeOffs.problem
  },
  {
    code: 'LMQ4021',
    name: 'leaderUnlisted',
    severity: 'critical',
    says: 'No name server lists the leader, so clients do not find it',
    find({ registration, store, term }) {
      const isUnlisted = term.isActive ? ownStatus(store)?.unfit === true : store.raft.leaderUnfit
      if (!isUnlisted || registration.hasNoNameServers) return null
      return registration.failures.join('; ')
    }
  },
  {
    code: 'LMQ4022',
    name: 'nameServerFails',
    severity: 'warning',
    says: 'A name server does not list this broker',
    find: ({ registration }) => registration.failures.join('; ') || null
  },
  {
    code: 'LMQ4023',
    name: 'nameHeldByOther',
    severity: 'critical',
    says: 'Another broker has the same brokerName, so clients do not find this one',
    find: ({ registration }) => registration.conflictingAddress
  },
  {
    code: 'LMQ4024',
    name: 'twoLogs',
    severity: 'critical',
    says: 'Another log has the same name, and both may accept writes',
    find: ({ registration }) => registration.otherLogs.join(', ') || null
  },
  {
    code: 'LMQ4025',
    name: 'restoreUnconfirmed',
    severity: 'critical',
    says: 'Writes are rejected, because the group of this restored store may still have its log',
    find: ({ admission, sites }) =>
      admission.current().rules.includes(sites.restored.unconfirmed) ? '' : null
  },
  {
    code: 'LMQ4026',
    name: 'nameTakenOver',
    severity: 'warning',
    says: 'This broker started empty and took over the name of one whose messages it lacks',
    find({ registration: { replaced }, platform, config }) {
      if (replaced === null) return null
      const ageMs = platform.clock.monotonicMs() - replaced.atMs
      return ageMs < config.values.lossWarningHours * HOUR_MS ? replaced.address : null
    }
  },
  {
    code: 'LMQ4027',
    name: 'memberRejected',
    severity: 'warning',
    says: 'Another member rejects the connection, or is rejected',
    find({ store }) {
      const rejected = store.raft.status().peers.filter(({ problem }) => problem !== null)
      return rejected.map(({ id, problem }) => `${id}: ${problem}`).join('; ') || null
    }
  },
  {
    code: 'LMQ4028',
    name: 'clockSkew',
    severity: 'warning',
    says: 'The clock differs from those of most members',
    find({ store }) {
      const aheadMs = ownStatus(store)?.clockAheadMs ?? 0
      if (Math.abs(aheadMs) < CLOCK_SKEW_MIN_MS) return null
      const seconds = Math.round(Math.abs(aheadMs) / 1000)
      return `${seconds} s ${aheadMs > 0 ? 'ahead' : 'behind'}`
    }
  },
  {
    code: 'LMQ4029',
    name: 'clocksSetBack',
    severity: 'warning',
    says: 'The clocks were set back, so store times are ahead of the wall clock',
    ofGroup: true,
    find({ store, term, config }) {
      const correction = term.isActive ? store.storeClock.correction() : null
      if (correction === null) return null
      const isRecent =
        store.raft.timeMs() - correction.logMs < config.values.lossWarningHours * HOUR_MS
      return isRecent ? `${Math.round(correction.aheadMs / 60_000)} min` : null
    }
  },
  {
    code: 'LMQ4030',
    name: 'certificateExpired',
    severity: 'critical',
    says: 'The certificate for other members has expired',
    find: broker => expired(broker, memberCertificates(broker))
  },
  {
    code: 'LMQ4031',
    name: 'certificateExpires',
    severity: 'warning',
    says: 'The certificate for other members expires soon',
    find: broker => expiring(broker, memberCertificates(broker))
  },
  {
    code: 'LMQ4032',
    name: 'clientCertificateExpired',
    severity: 'critical',
    says: 'The certificate for clients has expired',
    find: broker => expired(broker, clientCertificates(broker))
  },
  {
    code: 'LMQ4033',
    name: 'clientCertificateExpires',
    severity: 'warning',
    says: 'The certificate for clients expires soon',
    find: broker => expiring(broker, clientCertificates(broker))
  },
  {
    code: 'LMQ4034',
    name: 'certificateUnreadable',
    severity: 'warning',
    says: 'A certificate cannot be read',
    find: broker =>
      unreadable(broker, [...memberCertificates(broker), ...clientCertificates(broker)])
  },
  {
    code: 'LMQ4035',
    name: 'backupStale',
    severity: 'warning',
    says: 'The last backup is too old',
    find(broker) {
      const hours = (backupAgeMs(broker) ?? 0) / HOUR_MS
      const { backupMaxAgeHours } = broker.config.values
      if (backupMaxAgeHours === 0 || hours <= backupMaxAgeHours) return null
      return `${Math.floor(hours)} hours, backupMaxAgeHours is ${backupMaxAgeHours}`
    }
  },
  {
    code: 'LMQ4036',
    name: 'consumersMoved',
    severity: 'warning',
    says: 'Consumers have read messages that the log no longer has, and were moved to the first new one',
    find: ({ offsets, config }) => offsets.moved.summary(config.values.lossWarningHours * HOUR_MS)
  },
  {
    code: 'LMQ4037',
    name: 'siteLeaseExpired',
    severity: 'critical',
    says: 'Writes are rejected, because another site may have taken over',
    find: ({ admission, sites, term }) =>
      term.isActive && admission.current().rules.includes(sites.expiredLease)
        ? sites.leaseProblem
        : null
  },
  {
    code: 'LMQ4038',
    name: 'siteLogQuarantined',
    severity: 'warning',
    says: 'A store was quarantined after a failover to another site',
    async find({ sites }) {
      const stores = await sites.quarantinedStores()
      const texts = stores.map(
        one => `${one.directory} has ${quarantinedText(one)} that the group lacks`
      )
      return texts.join('; ') || null
    }
  },
  {
    code: 'LMQ4039',
    name: 'slowDisk',
    severity: 'warning',
    says: 'The disk is slow',
    find: slowDisk
  },
  {
    code: 'LMQ4040',
    name: 'slowLink',
    severity: 'warning',
    says: 'The link to a voter is slow or congested',
    ofGroup: true,
    find: slowLinks
  },
  {
    code: 'LMQ4041',
    name: 'processStalls',
    severity: 'warning',
    says: 'The process stalls repeatedly',
    find: recurringStalls
  },
  {
    code: 'LMQ4042',
    name: 'preferredLeaderFails',
    severity: 'warning',
    says: 'The preferred leader keeps failing, so another member leads',
    ofGroup: true,
    find: failingPreferredLeader
  },
  {
    code: 'LMQ4043',
    name: 'leaderSaturated',
    severity: 'warning',
    says: 'The leader is saturated',
    find: saturatedLeader
  },
  ...memoryConditions,
  ...clientConditions,
  ...storageConditions,
  ...unfinishedConditions,
  ...clusterConditions,
  ...configurationConditions
]

/** Returns this node's status in its group, or null if it belongs to none. */
function ownStatus({ raft }: MemberContext['store']): MemberStatus | null {
  const { members, selfId } = raft.status()
  return members.find(({ id }) => id === selfId) ?? null
}

/** Describes the group's losses if the last one is younger than `lossWarningHours`; else null. */
function recentLosses({ store, config }: MemberContext, cause: LossCause): string | null {
  const lossStats = store.losses.of(cause)
  if (lossStats === null) return null
  const ageMs = Math.max(0, store.raft.timeMs() - lossStats.lastMs)
  if (ageMs >= config.values.lossWarningHours * HOUR_MS) return null
  const topics = lossStats.topics.slice(0, LISTED_TOPICS_MAX).map(({ topic, groups, messages }) => {
    const groupNames = groups.length > 0 ? ` (${groups.join(', ')})` : ''
    return `${messages} of ${topic || 'unknown topics'}${groupNames}`
  })
  return `${lossStats.recent} messages, such as ${topics.join(', ')}`
}
