/** Creates a new group from one node's store, when the other disks are lost. */

import { join } from 'node:path'
import { type Logger, silentLogger } from '../../platform/index.ts'
import {
  type Fault,
  isBlocking,
  makeNewGroup,
  type NewGroup,
  UnusableLogError
} from '../../raft/index.ts'
import { restore } from '../checkpoint/restore.ts'
import { openLevelStore } from '../database/levelStore.ts'
import { skippableIndexOf } from '../machine.ts'
import type { StoreOptions } from '../options.ts'
import { QueueTable } from '../queues/queueTable.ts'
import { lockRealStore, lockStore } from '../storeLock.ts'
import { createTables } from '../tables/tables.ts'
import { removeMovedAfter } from './checkMoved.ts'
import { type CheckOptions, checkStore, type StoreReport } from './checkStore.ts'
import { DERIVED_DIRECTORIES } from './rebuildStore.ts'

export interface RestoreOptions extends CheckOptions {
  readonly logger: Logger
  /** [dLegerSelfId] */
  readonly selfId: string
  /** host:port for traffic within the group, as in dLegerPeers. */
  readonly raftAddress: string
  /** The plan that the operator has confirmed. */
  readonly plan: RestorePlan
}

interface BootstrapMember
  extends Pick<RestoreOptions, 'platform' | 'logger' | 'directory' | 'selfId' | 'raftAddress'> {
  /** Address for clients, if it is known. */
  readonly brokerAddress?: string
  /** See `makeNewGroup`. */
  readonly renames?: boolean
}

export interface RestorePlan {
  readonly report: StoreReport
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastTerm: number
  readonly knownCommit: number
  /**
   * A reason to suspect that acknowledged entries are missing at the end although nothing there is
   * damaged; null if there is none.
   */
  readonly uncertainty: string | null
  readonly faults: readonly Fault[]
  /** See `MovedReport.problems`. The new group cannot read the messages of these files. */
  readonly movedProblems: readonly string[]
  /** First entry that must be discarded; null if there is none. */
  readonly cutFrom: number | null
}

/**
 * Returns what the new group would contain, without changing anything. Rejects with an explanation
 * if this store cannot be used.
 */
export async function planRestore(options: CheckOptions): Promise<RestorePlan> {
  const report = await checkStore({ ...options, isLastMember: true })
  const { log } = report
  if (log === null) {
    throw new UnusableLogError(`cannot create a group from this store: ${report.logProblem}`)
  }
  if (log.hardState === null || log.lastIndex === 0) {
    throw new UnusableLogError('cannot create a group from this store: its log is empty')
  }
  const faults = log.segments.flatMap(segment => segment.faults)
  const appliedIndex =
    faults.length > 0 && report.derived !== null ? await appliedIndexOf(options) : 0
  const blocking = faults.find(fault => isBlocking(fault, appliedIndex))
  // A state with discarded entries is rebuilt, and then needs all earlier ones.
  const keepsState = appliedIndex < (blocking?.index ?? log.lastIndex + 1)
  const cutFrom = (keepsState ? blocking : faults[0])?.index ?? null
  const plan: RestorePlan = {
    report,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    knownCommit: log.hardState.commit,
    uncertainty: log.recovery.recovering,
    faults,
    movedProblems: report.moved.problems,
    cutFrom
  }
  assertHasState(plan)
  return plan
}

/**
 * Rejects a restore without the state database if the log lacks trimmed or written-off entries:
 * only that database has their effects.
 */
function assertHasState({ report, firstIndex, cutFrom }: RestorePlan): void {
  const { derived, log } = report
  const hasPlaceholders = log?.segments.some(({ placeholders }) => placeholders > 0)
  if (firstIndex === 1 && !hasPlaceholders) return
  const reason = firstIndex > 1 ? `begins with entry ${firstIndex}` : 'has written-off entries'
  if (derived === null) {
    throw new UnusableLogError(
      `cannot create a group from this store: its log ${reason}, and the state database with the effects of earlier entries is damaged`
    )
  }
  if (cutFrom !== null && derived.appliedIndex >= cutFrom) {
    throw new UnusableLogError(
      `cannot create a group from this store: entries from ${cutFrom} on are lost, but the state database includes entries up to ${derived.appliedIndex} and cannot be rebuilt, because the log ${reason}`
    )
  }
}

/**
 * Makes `selfId` the only member in the store of a slave or single broker: everything in its log
 * counts as committed. Rejects with UnusableLogError if the log is damaged; `restoreGroup` discards
 * the damaged part.
 */
export async function promoteSlave(
  options: BootstrapMember & Pick<StoreOptions, 'openState'>
): Promise<NewGroup> {
  const lock = await lockRealStore(options)
  try {
    return await newGroupOf(options, null)
  } finally {
    await lock?.release()
  }
}

/** Resolves to the last entry whose loss the saved state can do without. */
async function appliedIndexOf({
  platform,
  directory,
  openState
}: Pick<StoreOptions, 'platform' | 'directory' | 'openState'>): Promise<number> {
  const path = join(directory, 'state')
  const state = await (openState?.(path) ?? openLevelStore(path, platform, silentLogger))
  try {
    const { indexes } = await restore(state, createTables(), new QueueTable(), '', silentLogger)
    return skippableIndexOf(indexes)
  } finally {
    await state.close()
  }
}

async function newGroupOf(options: BootstrapMember, cutFrom: number | null): Promise<NewGroup> {
  const { platform, directory, logger, selfId, raftAddress, brokerAddress = '' } = options
  const { disk, clock, random, host } = platform
  return await makeNewGroup({
    disk,
    clock,
    random,
    logger,
    directory: join(directory, 'raft'),
    bootId: await host.bootId(),
    selfId,
    raftAddress,
    brokerAddress,
    appliedIndex: () => appliedIndexOf(options),
    cutFrom,
    renames: options.renames === true
  })
}

export async function restoreGroup(options: RestoreOptions): Promise<NewGroup> {
  const { platform, directory, plan } = options
  const { disk } = platform
  const lock = await lockStore(disk, directory)
  try {
    const { derived } = plan.report
    if (plan.cutFrom !== null && (derived === null || derived.appliedIndex >= plan.cutFrom)) {
      // These files include discarded entries. New entries will reuse their indexes, and startup
      // could not detect the difference.
      for (const name of DERIVED_DIRECTORIES) await disk.remove(join(directory, name))
      await disk.syncDirectory(directory)
    }
    // A crash may have left the file of a segment that is still in the log. New messages will take
    // the discarded positions, and a member does not move a segment that has a file.
    const cut = plan.faults.find(({ index }) => index === plan.cutFrom)
    if (cut !== undefined) await removeMovedAfter(disk, directory, cut.position)
    return await newGroupOf(options, plan.cutFrom)
  } finally {
    await lock.release()
  }
}
