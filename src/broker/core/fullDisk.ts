import { bytesText } from '../../platform/index.ts'
import type { Store } from '../../store/index.ts'
import type { LiveConfig } from '../config/index.ts'

interface Needs {
  readonly store: Store
  readonly config: LiveConfig
}

/** Returns this member's disk usage, why retention does not free it, and the remedy. */
export function fullDiskText(broker: Needs): string {
  const { isFull, usedPercent, freeBytes } = broker.store.diskUsage
  const usage = `${usedPercent} % used, ${bytesText(freeBytes)} free`
  return `${usage}${isFull ? '' : ' on this member'}. ${causeOf(broker)}${lastValuesText(broker)}`
}

/** Returns the cause and remedy of a protected backlog; for null, those of the policy. */
export function undeletableText(backlog: { topic: string; group: string } | null): string {
  if (backlog === null)
    return 'Unexpired messages may not be deleted: shorten fileReservedTime, or allow it with cleanFileForciblyEnable'
  const { topic, group } = backlog
  return `The protected group ${group} has not consumed ${topic}: start it, or give up its oldest messages with mqadmin releaseBacklog -g ${group} -t ${topic}`
}

function lastValuesText({ store }: Needs): string {
  const total = store.tables.compacted.keptBytes
  const { startPosition, committedPosition } = store.raft.log
  if (2 * total <= committedPosition - startPosition) return ''
  return `. The log is full of last values of compacted topics (${bytesText(total)}), which are never deleted: add disk space, or delete such a topic`
}

function causeOf({ store, config }: Needs): string {
  const { isFull, foreignBytes, trimTo } = store.diskUsage
  const blocker = store.raft.ready ? store.retention.backlogs.blocker : null
  if (blocker !== null) return undeletableText(blocker)
  if (foreignBytes > 0 && trimTo === 0)
    return `Other programs use ${bytesText(foreignBytes)}: delete their files, or raise diskSpaceWarningLevelRatio`
  if (store.tiered.blocker !== null)
    return `Segments that are not in tiered storage stay, because ${store.tiered.blocker}`
  if (config.settings.cleanFileForcibly === false) return undeletableText(null)
  if (store.raft.ready && store.retention.isPinned)
    return 'Delayed or other pending messages keep the oldest segment. If they fill half of the log (LMQ3002), add disk space, or wait until they are delivered'
  if (!isFull) return 'mqadmin raftStatus shows the full disks'
  // Only the leader knows the backlogs.
  return store.raft.ready
    ? 'If retention does not free it within seconds, add disk space'
    : 'If this lasts and the leader names no other cause, add disk space'
}
