/**
 * Creates a group of one from a single stopped node, when most disks of its group are permanently
 * lost. Everything in its log counts as committed, and a configuration with only this node becomes
 * the last entry, under a new uid and cluster id. Members of the old group are rejected from then
 * on; new ones join with empty disks (R-D7).
 */
import type { Clock, Disk, Logger, Random } from '../../platform/index.ts'
import {
  ENTRY_HEADER_BYTES,
  EntryKind,
  FLAG_FORK,
  openLog,
  positionAfter,
  type RaftLog,
  sealEntry,
  UnusableLogError
} from '../log/index.ts'
import { HardStateFile } from '../log/metadata/hardState.ts'
import { decodeConfiguration, encodeConfiguration } from '../wire/index.ts'
import { Writes } from './writes.ts'

const ID_BYTES = 16
const ORIGIN_CHARS = 16
/**
 * Number of terms skipped. Name servers trust the higher term, and members of the old group that
 * come back may elect their own leaders.
 */
const TERMS_AHEAD = 1_000

export interface NewGroupOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** The node's directory. */
  readonly directory: string
  readonly bootId: string
  readonly selfId: string
  /** host:port for the traffic between members. */
  readonly raftAddress: string
  /** Address for clients, for members that have not been connected to this one. Default: none. */
  readonly brokerAddress?: string
  /** The first entry to discard, with all later ones; null keeps everything. */
  readonly cutFrom: number | null
  /** Resolves to the last entry in the state. Damage up to there may remain (R-D13). */
  appliedIndex?(): Promise<number>
  /** Whether the log has every acknowledged entry. Default: false, so it forks (R-F1). */
  readonly isComplete?: boolean
  /** Whether the only member of a group just gets another id. See `isSameOrigin`. */
  readonly renames?: boolean
}

export interface NewGroup {
  readonly clusterId: string
  readonly uid: string
  /** Index of the configuration entry, which is the last one. */
  readonly lastIndex: number
  readonly term: number
}

/**
 * Returns whether two cluster ids are equal, except for a renaming. That keeps the first half only,
 * because members of one id connect, and the store may be one of several copies of a machine.
 */
export function isSameOrigin(first: string, second: string): boolean {
  return first.slice(0, ORIGIN_CHARS) === second.slice(0, ORIGIN_CHARS)
}

/**
 * May be repeated after an interruption. Rejects with UnusableLogError if damaged entries would
 * remain.
 */
export async function makeNewGroup(options: NewGroupOptions): Promise<NewGroup> {
  const { disk, clock, directory, random, cutFrom } = options
  const before = await HardStateFile.open(disk, clock, directory)
  const state = before.state
  if (state === null) {
    await before.close()
    throw new UnusableLogError(`${directory} has no hard state: the node never ran`)
  }
  // Discarded entries must not count as committed, or the log would reject the truncation.
  if (cutFrom !== null) {
    const commit = Math.min(state.commit, cutFrom - 1)
    await before.update({ commit, watermark: Math.min(state.watermark, cutFrom - 1) })
  }
  await before.close()
  const uid = random.bytes(ID_BYTES).toString('hex')
  const origin = options.renames === true ? state.clusterId.slice(0, ORIGIN_CHARS) : ''
  const clusterId = origin + random.bytes(ID_BYTES).toString('hex').slice(origin.length)
  const log = await openLog({
    disk,
    clock,
    random,
    logger: options.logger,
    directory,
    segmentBytes: state.segmentBytes,
    isLastMember: true,
    flushMode: 'sync',
    flushIntervalMs: 1000,
    tailCacheBytes: 16 * 1024 * 1024,
    bootId: options.bootId,
    prepare: { aheadBytes: 0, spare: false }
  })
  let created: NewGroup
  try {
    const writes = new Writes(log)
    if (cutFrom !== null && cutFrom <= log.lastIndex) await writes.truncate(cutFrom)
    if (log.faults.size > 0) log.faults.appliedIndex = (await options.appliedIndex?.()) ?? 0
    if (log.faults.firstBlocking !== null) {
      throw new UnusableLogError(
        `entry ${log.faults.firstBlocking.index} of the log is damaged: discard it and all later entries`
      )
    }
    const term = Math.max(log.hardState.term, log.lastTerm) + (options.renames ? 1 : TERMS_AHEAD)
    const group = { ...options, uid, clusterId, term, segmentBytes: state.segmentBytes }
    created = await writeConfiguration(log, writes, group)
  } finally {
    await log.close({ orderly: true })
  }
  const after = await HardStateFile.open(disk, clock, directory)
  try {
    await after.update({
      term: created.term,
      vote: '',
      uid,
      clusterId,
      founders: [{ id: options.selfId, uid }],
      bootId: options.bootId,
      clean: true,
      recovering: false,
      watermark: created.lastIndex,
      commit: created.lastIndex
    })
  } finally {
    await after.close()
  }
  return created
}

async function writeConfiguration(
  log: RaftLog,
  writes: Writes,
  group: NewGroupOptions & { uid: string; clusterId: string; term: number; segmentBytes: number }
): Promise<NewGroup> {
  const { uid, clusterId, term, selfId, raftAddress, brokerAddress = '', segmentBytes } = group
  const known = [...log.known.inLog, ...log.known.lost]
  const version = Math.max(0, ...known.map(({ body }) => decodeConfiguration(body).version))
  const self = {
    id: selfId,
    uid,
    role: 'voter',
    raftAddress,
    brokerAddress,
    priority: 0
  } as const
  const body = encodeConfiguration({ version: version + 1, clusterId, members: [self] })
  const bytes = Buffer.alloc(ENTRY_HEADER_BYTES + body.length)
  bytes.set(body, ENTRY_HEADER_BYTES)
  const index = log.lastIndex + 1
  const entry = sealEntry(bytes, {
    index,
    term,
    position: positionAfter(log.endPosition, bytes.length, segmentBytes),
    kind: EntryKind.configuration,
    flags: group.isComplete || group.renames ? 0 : FLAG_FORK,
    count: 0,
    timeMs: log.lastTimeMs,
    prevCrc: log.lastHeaderCrc
  })
  await writes.append(entry)
  return { clusterId, uid, lastIndex: index, term }
}
