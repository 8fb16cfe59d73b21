import { setAsideText } from '../../../protocol/index.ts'
import type { MemberStatus } from '../../../raft/index.ts'
import type { LossCause } from '../../../store/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import { retainedFiller, sessionsFiller } from '../../consume/gateways/index.ts'
import { compactedBytesMax, compactedBytesSpare } from '../../produce/intake/index.ts'
import { backupAgeMs } from './backups.ts'
import {
  clientCertificates,
  expired,
  expiring,
  memberCertificates,
  unreadable
} from './certificates.ts'
import { bucketProblem, indexingLeft, uploadLag } from './history.ts'

/**
 * Something that an operator has to know. One entry in the list below makes it a line in the log, a
 * finding of `mqadmin check`, a value of the metric `ledgermq_condition`, and an alert. Its remedy
 * is a row in docs/operating/monitoring.md, which a test demands.
 */
export interface Condition {
  /** Label of the metric; in camel case. */
  readonly name: string
  /** `critical`: clients are rejected, or will be soon. */
  readonly severity: 'warning' | 'critical'
  /** The log line, and the start of what `mqadmin check` says. Never changes while it holds. */
  readonly says: string
  /** Whether it holds for all members alike. `mqadmin check` then hears it from the leader only. */
  readonly ofGroup?: boolean
  /**
   * Returns the details if the condition holds for this broker now, '' if there are none; null if
   * it does not hold. Called every few seconds, so it looks only at what is known already.
   */
  find(broker: ClusterContext): string | null | Promise<string | null>
}

const HOUR_MS = 3_600_000
const MIB = 1024 * 1024
/** Topics with lost messages that a finding names. The broker's log has more. */
const TOPICS_NAMED = 3
/** Clocks that differ by less are as good as equal, ms. */
const CLOCK_OFF_MS = 1_000

export const conditions: readonly Condition[] = [
  {
    name: 'diskFull',
    severity: 'critical',
    says: 'The disk is full',
    find: ({ store }) => (isFull(store) ? `${store.diskUsage.usedPercent} %` : null)
  },
  {
    name: 'diskFillsUp',
    severity: 'warning',
    says: 'The disk is nearly full',
    find({ store, config }) {
      const { usedPercent } = store.diskUsage
      const holds = usedPercent >= config.settings.diskForcePercent && !isFull(store)
      return holds ? `${usedPercent} %` : null
    }
  },
  {
    name: 'otherFilesFillDisk',
    severity: 'warning',
    says: 'Files of other programs fill the disk, and no message is deleted for them',
    find({ store }) {
      const { foreignBytes } = store.diskUsage
      return foreignBytes > 0 ? `${Math.ceil(foreignBytes / MIB)} MiB` : null
    }
  },
  {
    name: 'diskTooSmall',
    severity: 'warning',
    says: "The disk is smaller than the others', and too small for the group's log",
    find: ({ store }) => (store.diskUsage.trimTo > 0 ? store.diskUsage.smaller : null)
  },
  {
    name: 'retentionCutShort',
    severity: 'warning',
    says: 'Messages were deleted before fileReservedTime, because the disks are too small',
    ofGroup: true,
    find: broker => recentLosses(broker, 'early')
  },
  {
    name: 'historyBehind',
    severity: 'warning',
    says: 'The bucket of the history lacks a part of the log, which the disks must keep',
    ofGroup: true,
    find: ({ store }) => uploadLag(store)
  },
  {
    name: 'historyFillsDisk',
    severity: 'critical',
    says: 'Segments that the bucket lacks fill the disks and may not be deleted, so sends will be rejected',
    ofGroup: true,
    find: ({ store }) => store.history.obstacle
  },
  {
    name: 'historyGap',
    severity: 'warning',
    says: 'Messages were deleted to make room before the bucket had them',
    ofGroup: true,
    find: broker => recentLosses(broker, 'gap')
  },
  {
    name: 'historyBucketFails',
    severity: 'warning',
    says: 'The bucket of the history cannot be read or cleared',
    find: ({ store }) => bucketProblem(store)
  },
  {
    name: 'historyStoreUnfit',
    severity: 'warning',
    says: 'The object store of the history has not passed the probe, so this member uploads nothing',
    find: ({ store }) => store.history.status?.probeProblem ?? null
  },
  {
    name: 'historyObjectsLost',
    severity: 'critical',
    says: 'Objects of the history are missing or damaged in the bucket',
    ofGroup: true,
    find: ({ store }) => store.history.status?.lostObjects ?? null
  },
  {
    name: 'historyIndexing',
    severity: 'warning',
    says: 'This member cannot serve all of the history yet',
    find: ({ store }) => indexingLeft(store)
  },
  {
    name: 'deletedUnconsumed',
    severity: 'warning',
    says: 'Unconsumed messages were deleted to make room',
    ofGroup: true,
    find: broker => recentLosses(broker, 'disk')
  },
  {
    name: 'expiredUnconsumed',
    severity: 'warning',
    says: 'Unconsumed messages have expired',
    ofGroup: true,
    find: broker => recentLosses(broker, 'expired')
  },
  {
    name: 'messagesDropped',
    severity: 'warning',
    says: 'Waiting messages could not be delivered and were dropped',
    ofGroup: true,
    find: broker => recentLosses(broker, 'dropped')
  },
  {
    name: 'transactionsGivenUp',
    severity: 'warning',
    says: 'Transactions were given up because nobody decided them',
    ofGroup: true,
    find: broker => recentLosses(broker, 'transaction')
  },
  {
    name: 'sessionsFull',
    severity: 'critical',
    says: 'The room for MQTT sessions is full',
    find: ({ store }) => sessionsFiller(store.tables)
  },
  {
    name: 'retainedFull',
    severity: 'warning',
    says: 'A topic has no room for more retained messages',
    find: ({ store }) => retainedFiller(store.tables)
  },
  {
    name: 'compactedFull',
    severity: 'warning',
    says: 'A compacted topic has little room for more values',
    ofGroup: true,
    find(broker) {
      const { shares } = broker.store.tables.compacted
      const { owner, count } = shares.largest() ?? { owner: '', count: 0 }
      if (compactedBytesSpare(broker, owner) >= 0) return null
      const max = compactedBytesMax(broker)
      return `${owner} keeps ${count} bytes, all together ${shares.total}, maxCompactedBytes is ${max}`
    }
  },
  {
    name: 'damagedFiles',
    severity: 'warning',
    says: 'Files are damaged',
    find({ store }) {
      const { queueBlocks, indexRuns } = store.runtime().damage
      if (queueBlocks + indexRuns === 0) return null
      return `${queueBlocks} blocks of queues, ${indexRuns} files of the key index`
    }
  },
  {
    name: 'leaderUnlisted',
    severity: 'critical',
    says: 'No name server lists the leader, so clients do not find it',
    find({ registration, store }) {
      const isUnlisted = store.ready ? ownPart(store)?.unlisted === true : store.raft.leaderUnlisted
      if (!isUnlisted || registration.isAlone) return null
      return registration.failures.join('; ')
    }
  },
  {
    name: 'nameServerFails',
    severity: 'warning',
    says: 'A name server does not list this broker',
    find: ({ registration }) => registration.failures.join('; ') || null
  },
  {
    name: 'nameHeldByOther',
    severity: 'critical',
    says: 'Another broker has the same brokerName, so clients do not find this one',
    find: ({ registration }) => registration.rival
  },
  {
    name: 'twoLogs',
    severity: 'critical',
    says: 'Another log has the same name, and both may take writes',
    find: ({ registration }) => registration.otherLogs.join(', ') || null
  },
  {
    name: 'restoreUnconfirmed',
    severity: 'critical',
    says: 'Writes are rejected, because the group of this restored store may still have its log',
    find: ({ sites }) => (sites.restored.awaitsMembers ? '' : null)
  },
  {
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
    name: 'memberRefused',
    severity: 'warning',
    says: 'Another member rejects the connection, or is rejected',
    find({ store }) {
      const refused = store.raft.status().peers.filter(({ problem }) => problem !== null)
      return refused.map(({ id, problem }) => `${id}: ${problem}`).join('; ') || null
    }
  },
  {
    name: 'clockOff',
    severity: 'warning',
    says: 'The clock differs from those of most members',
    find({ store }) {
      const aheadMs = ownPart(store)?.clockAheadMs ?? 0
      if (Math.abs(aheadMs) < CLOCK_OFF_MS) return null
      const seconds = Math.round(Math.abs(aheadMs) / 1000)
      return `${seconds} s ${aheadMs > 0 ? 'ahead' : 'behind'}`
    }
  },
  {
    name: 'clocksSetBack',
    severity: 'warning',
    says: 'The clocks were set back, so store times are ahead of the time of day',
    ofGroup: true,
    find({ store, config }) {
      const correction = store.ready ? store.dates.correction() : null
      if (correction === null) return null
      const isRecent =
        store.raft.timeMs() - correction.logMs < config.values.lossWarningHours * HOUR_MS
      return isRecent ? `${Math.round(correction.aheadMs / 60_000)} min` : null
    }
  },
  {
    name: 'certificateExpired',
    severity: 'critical',
    says: 'The certificate for other members has expired',
    find: broker => expired(broker, memberCertificates(broker))
  },
  {
    name: 'certificateExpires',
    severity: 'warning',
    says: 'The certificate for other members expires soon',
    find: broker => expiring(broker, memberCertificates(broker))
  },
  {
    name: 'clientCertificateExpired',
    severity: 'critical',
    says: 'The certificate for clients has expired',
    find: broker => expired(broker, clientCertificates(broker))
  },
  {
    name: 'clientCertificateExpires',
    severity: 'warning',
    says: 'The certificate for clients expires soon',
    find: broker => expiring(broker, clientCertificates(broker))
  },
  {
    name: 'certificateUnreadable',
    severity: 'warning',
    says: 'A certificate cannot be read',
    find: broker =>
      unreadable(broker, [...memberCertificates(broker), ...clientCertificates(broker)])
  },
  {
    name: 'backupOld',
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
    name: 'consumersMoved',
    severity: 'warning',
    says: 'Consumers have read messages that the log no longer has, and were moved to the first new one',
    find: ({ offsets, config }) => offsets.moved.summary(config.values.lossWarningHours * HOUR_MS)
  },
  {
    name: 'siteLeaseOver',
    severity: 'critical',
    says: 'Writes are rejected, because another site may have taken over',
    find: broker => (broker.isLeader() ? broker.sites.leaseProblem : null)
  },
  {
    name: 'siteSetAside',
    severity: 'warning',
    says: 'A store was set aside when another site took over',
    async find({ sites }) {
      const stores = await sites.setAside()
      const texts = stores.map(
        one => `${one.directory} has ${setAsideText(one)} that the group lacks`
      )
      return texts.join('; ') || null
    }
  }
]

/** Returns this node as a member of its group; null if it belongs to none. */
function ownPart({ raft }: ClusterContext['store']): MemberStatus | null {
  const { members, selfId } = raft.status()
  return members.find(({ id }) => id === selfId) ?? null
}

function isFull(store: ClusterContext['store']): boolean {
  return store.diskUsage.isFull || ownPart(store)?.diskFull === true
}

/** Describes the group's losses if the last one is younger than `lossWarningHours`; else null. */
function recentLosses({ store, config }: ClusterContext, cause: LossCause): string | null {
  const account = store.losses.of(cause)
  if (account === null) return null
  const ageMs = Math.max(0, store.raft.timeMs() - account.lastMs)
  if (ageMs >= config.values.lossWarningHours * HOUR_MS) return null
  const topics = account.topics.slice(0, TOPICS_NAMED).map(({ topic, groups, messages }) => {
    const whose = groups.length > 0 ? ` (${groups.join(', ')})` : ''
    return `${messages} of ${topic || 'unknown topics'}${whose}`
  })
  return `${account.recent} messages, such as ${topics.join(', ')}`
}
