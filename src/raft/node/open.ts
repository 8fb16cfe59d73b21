import { bufferLimit } from '../../platform/index.ts'
import {
  DEFAULT_LIMITS,
  ELECTION_TIMEOUT_MS,
  type Limits,
  type LogFacts,
  Raft,
  timingsFor
} from '../core/index.ts'
import { ENTRY_OVERHEAD_BYTES, openLog, type RaftLog } from '../log/index.ts'
import {
  type ProposalSource,
  type RaftNode,
  type RaftOptions,
  RaftStartError,
  type RaftTimings,
  type StateMachine
} from '../types.ts'
import { decodeConfiguration, encodeConfiguration } from '../wire/index.ts'
import { Node } from './raftNode.ts'
import { logPeerMismatches } from './transport/peers.ts'

const CLUSTER_ID_BYTES = 16
const SEED_LIMIT = 2 ** 32
/** Fraction of the log's tail cache for entry bytes; the rest is for its overhead per entry. */
const CACHE_SHARE_OF_BYTES = 0.75

const WARM = { warm: true, bytesPerSecond: 512 * 1024 * 1024 }
const RECONNECT_TIMINGS = { reconnectMinMs: 20, reconnectMaxMs: 500 }

/**
 * Opens and recovers the log under `options.directory`, and returns a node that has not listened,
 * connected or voted yet. Rejects with RaftStartError if the options, the directory or the state
 * machine's `appliedIndex` are inconsistent; the message explains what to do.
 */
export async function openRaft(
  options: RaftOptions,
  source: ProposalSource,
  machine: StateMachine
): Promise<RaftNode> {
  checkOptions(options)
  const { platform, logger, zerosAheadBytes, readCacheBytes } = options
  const { electionTimeoutMs = ELECTION_TIMEOUT_MS } = options
  const timings: RaftTimings = {
    ...timingsFor(electionTimeoutMs),
    ...RECONNECT_TIMINGS,
    connectTimeoutMs: Math.max(ELECTION_TIMEOUT_MS, electionTimeoutMs),
    ...options.timings
  }
  const log = await openLog({
    disk: platform.disk,
    clock: platform.clock,
    random: platform.random,
    logger,
    directory: options.directory,
    segmentBytes: options.segmentBytes,
    firstPosition: options.firstPosition,
    appliedIndex: options.skippableIndex ?? options.appliedIndex,
    flushMode: options.flushMode,
    flushIntervalMs: options.flushIntervalMs,
    ...(zerosAheadBytes === undefined ? {} : { prepare: { aheadBytes: zerosAheadBytes } }),
    ...(options.warmSegments === true ? { prepare: WARM } : {}),
    tailCacheBytes: options.tailCacheBytes,
    readCacheBytes: readCacheBytes ?? bufferLimit(platform.memory, 'readCache'),
    share: platform.memory.shares.log,
    blocks: platform.blocks,
    bootId: await platform.host.bootId()
  })
  try {
    checkApplied(options, log)
    const core = makeCore(options, timings, log)
    checkOwner(options, core)
    checkState(options, core)
    if (core.configuration !== null && options.part === undefined)
      logPeerMismatches(core.configuration.members, options.peers, logger)
    return new Node({ options, timings, core, log, source, machine })
  } catch (error) {
    await log.close({ orderly: false })
    throw error
  }
}

function makeCore(options: RaftOptions, timings: RaftTimings, log: RaftLog): Raft {
  const { selfId, peers, platform, preferredLeaderId, segmentBytes, appliedIndex } = options
  const { hardState, recovery } = log
  const raftAddresses = new Map(peers.map(peer => [peer.id, `${peer.host}:${peer.port}`]))
  return new Raft({
    selfId,
    selfUid: hardState.uid,
    incarnation: hardState.incarnation,
    peers: peers.map(({ id }) => ({
      id,
      raftAddress: raftAddresses.get(id)!,
      brokerAddress: id === selfId ? options.brokerAddress : ''
    })),
    joinsOnly: options.part === 'slave',
    preferredLeaderId,
    rankReasons: options.rankReasons,
    segmentBytes,
    seed: platform.random.below(SEED_LIMIT),
    newClusterId: platform.random.bytes(CLUSTER_ID_BYTES).toString('hex'),
    configurationBodyBytes: configuration => encodeConfiguration(configuration).length,
    hardState: {
      term: hardState.term,
      vote: hardState.vote === '' ? null : hardState.vote,
      founders:
        hardState.founders.length === 0
          ? null
          : hardState.founders.map(({ id, uid }) => ({
              id,
              uid,
              role: 'voter',
              raftAddress: raftAddresses.get(id) ?? '',
              brokerAddress: '',
              priority: 0
            })),
      clusterId: hardState.clusterId
    },
    log: logFacts(log),
    knownCommit: Math.max(hardState.commit, appliedIndex),
    appliedIndex,
    skippableIndex: Math.min(options.skippableIndex ?? appliedIndex, log.lastIndex),
    recovering: recovery.recovering !== null,
    timings,
    limits: {
      ...tailLimits(options.tailCacheBytes),
      windowBytes: bufferLimit(platform.memory, 'sendWindow'),
      uncommittedBytes: bufferLimit(platform.memory, 'pendingAppends')
    }
  })
}

/** Limits the entries that the core sends without a read: they must be in the log's tail cache. */
function tailLimits(tailCacheBytes: number): Pick<Limits, 'tailBytes' | 'tailEntries'> {
  const tailBytes = Math.floor(tailCacheBytes * CACHE_SHARE_OF_BYTES)
  const entries = Math.floor((tailCacheBytes - tailBytes) / ENTRY_OVERHEAD_BYTES)
  return { tailBytes, tailEntries: Math.min(DEFAULT_LIMITS.tailEntries, Math.max(1, entries)) }
}

function logFacts(log: RaftLog): LogFacts {
  return {
    index: log.index,
    configurations: log.known.inLog.map(({ index, body }) => ({
      index,
      configuration: decodeConfiguration(body)
    })),
    lostConfigurations: log.known.lost.map(({ body }) => decodeConfiguration(body))
  }
}

function checkOptions(options: RaftOptions): void {
  const ids = options.peers.map(peer => peer.id)
  const twice = ids.find((id, at) => ids.indexOf(id) !== at)
  if (twice !== undefined) throw new RaftStartError('options', `peer ${twice} is listed twice`)
  if (!ids.includes(options.selfId)) {
    throw new RaftStartError(
      'options',
      `this node's id ${options.selfId} is not among the peers ${ids.join(', ')}`
    )
  }
  const preferred = options.preferredLeaderId
  if (preferred !== null && !ids.includes(preferred)) {
    throw new RaftStartError('options', `the preferred leader ${preferred} is not among the peers`)
  }
}

/** R-D5 keeps the state behind the log. If that was violated, the state cannot be trusted. */
function checkApplied({ appliedIndex }: RaftOptions, log: RaftLog): void {
  if (appliedIndex > log.lastIndex) {
    throw new RaftStartError(
      'appliedBeyondLog',
      `the state was applied up to entry ${appliedIndex}, the log ends with ${log.lastIndex}: ` +
        'the log lost its tail, so the state has to be rebuilt from the log'
    )
  }
}

/** The log is intact, so the node votes and acknowledges. A leader will send the missing state. */
function checkState({ appliedIndex, selfId, logger }: RaftOptions, core: Raft): void {
  if (!core.lacksState) return
  const text = `the state was applied up to entry ${appliedIndex}, the log begins with ${core.firstIndex}: the entries in between are missing here`
  if (!core.possibleMembers.some(({ id }) => id !== selfId)) {
    throw new RaftStartError(
      'stateBehindLog',
      `${text}, and there is no other member that has it. Restore a backup of the whole directory`
    )
  }
  logger.error(
    `LMQ1046: ${text}. It serves no clients until it has received a snapshot from a leader`
  )
}

/**
 * R-D7: rejects the directory of another member, after disks were swapped or copied. Neither node
 * may continue with the other's votes and acknowledgements.
 */
function checkOwner({ selfId, directory, peers, part }: RaftOptions, core: Raft): void {
  const members = core.configuration?.members ?? []
  const others = members.filter(({ id, role }) => id !== selfId && role === 'voter')
  const port = members
    .findLast(({ id }) => id === selfId)
    ?.raftAddress.split(':')
    .at(-1)
  // The slaves of a master may have become voters. They find it at its port only.
  if (part === 'master' && others.length > 0 && port !== String(peers[0]?.port)) {
    throw new RaftStartError(
      'otherNode',
      `${directory} is the directory of a member of a group with ${others.map(({ id }) => id).join(', ')}, who reach it at port ${port}, and this broker is configured as standalone: set enableDLegerCommitLog, dLegerGroup, dLegerPeers and dLegerSelfId, or name another storePathRootDir. To continue without the others see mqadmin raftRestore`
    )
  }
  const { nodeUid } = core.hello()
  const owners = members.filter(({ uid }) => uid === nodeUid)
  const [owner] = owners
  if (owner === undefined || owners.some(({ id }) => id === selfId)) return
  if (part === undefined && peers.length > 1 && members.length === 1 && !core.recovering)
    throw new RaftStartError('ofSingle', `${directory} is that of the single broker ${owner.id}`)
  if (part === 'master' && owner.role === 'learner')
    throw new RaftStartError('ofSlave', `${directory} is the directory of the slave ${owner.id}`)
  throw new RaftStartError(
    'otherNode',
    `${directory} is the directory of ${owner.id}, and this node is ${selfId} by its dLegerSelfId: restore its own directory, or start it with an empty one`
  )
}
