import { bytesText } from '../../platform/index.ts'
import { DLQ_PREFIX, GATEWAY_GROUP } from '../../protocol/index.ts'
import {
  type Debt,
  LIGHT_QUEUES,
  MOVING_LEVEL,
  type RejectingDebt,
  type Store
} from '../../store/index.ts'
import type { LiveConfig } from '../config/index.ts'

/** Begins the remark of each send that is rejected for lack of space. */
export const DISK_FULL_REMARK = 'service not available now. The disk is full: '
export const UNEXPIRED_TEXT =
  'Unexpired messages may not be deleted: shorten fileReservedTime, or remove the setting cleanFileForciblyEnable=false'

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

/** Returns the remark for the sends that a debt rejects. `capacityBytes` is that of all topics. */
export function backlogRemark(debt: RejectingDebt, capacityBytes: number): string {
  const sizes = `${bytesText(debt.owedBytes)} of the ${bytesText(Math.floor(capacityBytes))}`
  return `${DISK_FULL_REMARK}a backlog occupies ${sizes} for messages, so sends that add to it are rejected. ${debtText(debt)}`
}

/** Returns who is owed the messages, and how to free their space. */
export function debtText({ kind, topic, group }: Debt): string {
  const name = topic === LIGHT_QUEUES ? 'its light message queues' : topic
  const release = `give up its oldest messages with mqadmin releaseBacklog -g ${group} -t ${topic}`
  const expire = `let the oldest messages expire with mqadmin setRetention -t ${topic} -r <hours>`
  const orExpire = topic === LIGHT_QUEUES ? '' : `, or ${expire}`
  const orRelease = `, or give up the oldest messages of all MQTT and JMS subscribers with mqadmin releaseBacklog -g ${GATEWAY_GROUP} -t ${topic}`
  switch (kind) {
    case 'group':
      return `The group ${group} has not consumed ${name}: let it consume, or ${release}`
    case 'broadcaster':
      return `A broadcasting consumer of ${group} has not consumed ${name}: let it consume, stop it, or ${release}`
    case 'session':
      return `The MQTT session ${group} has not received ${name}: connect its client, with a clean start to give up the messages${orExpire}${orRelease}`
    case 'subscription':
      return `The durable subscription ${group} has not consumed ${name}: let it consume, or unsubscribe it${orExpire}${orRelease}`
    case 'inFlight':
      return `The group ${group} has not acknowledged a message of ${name}: let it finish, or ${release}`
    case 'deadLetters':
      return topic.startsWith(DLQ_PREFIX)
        ? `The dead letters of ${group} are unresolved: run mqadmin resendDeadLetters, or give them up with mqadmin discardDeadLetters -g ${group} -e now`
        : 'Abandoned transactions are unresolved: resume or discard them with mqadmin abandonedTransactions'
    case 'window':
      return 'Messages are kept for their deduplication windows: wait until those end, and use shorter ones'
    case 'reserveTime':
      return `The reserve.time of ${topic} keeps its messages: ${expire}`
    case 'policy':
      return UNEXPIRED_TEXT
  }
}

/** Returns a further sentence if only the feature level prevents moving messages; otherwise ''. */
export function featureLevelText({ tables }: Store): string {
  if (tables.featureLevel >= MOVING_LEVEL || tables.tiered.isOn) return ''
  return `. Below feature level ${MOVING_LEVEL}, a backlog keeps the later messages of all topics, and a full disk rejects all sends: raise the level with mqadmin upgradeFeatureLevel`
}

function lastValuesText({ store }: Needs): string {
  const total = store.tables.compacted.keptBytes
  const { startPosition, committedPosition } = store.raft.log
  // Beside a large moved backlog, the log may be a single segment.
  if (2 * total <= committedPosition - startPosition || total <= store.segmentBytes) return ''
  return `. The log is full of last values of compacted topics (${bytesText(total)}), which are never deleted: add disk space, or delete such a topic`
}

function causeOf({ store, config }: Needs): string {
  const { isFull, foreignBytes, trimTo } = store.diskUsage
  const blocker = store.raft.ready ? store.retention.backlogs.blocker : null
  if (blocker !== null) return debtText(blocker) + featureLevelText(store)
  if (foreignBytes > 0 && trimTo === 0)
    return `Other programs use ${bytesText(foreignBytes)}: delete their files, or raise diskSpaceWarningLevelRatio`
  if (store.tiered.blocker !== null)
    return `Segments that are not in tiered storage stay, because ${store.tiered.blocker}`
  if (config.settings.cleanFileForcibly === false) return UNEXPIRED_TEXT + featureLevelText(store)
  if (store.raft.ready && store.retention.isPinned)
    return 'Delayed or other pending messages keep the oldest segment. If they fill half of the log (LMQ3002), add disk space, or wait until they are delivered'
  if (!isFull) return 'mqadmin raftStatus shows the full disks'
  // Only the leader knows the backlogs.
  return store.raft.ready
    ? 'If retention does not free it within seconds, add disk space'
    : 'If this lasts and the leader names no other cause, add disk space'
}
