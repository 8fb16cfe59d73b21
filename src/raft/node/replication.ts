import type { Raft } from '../core/index.ts'
import { LogError, type RaftLog } from '../log/index.ts'
import type { FollowerProgress, MemberStatus, Replication, TermPosition } from '../types.ts'
import type { Transport } from './transport/transport.ts'

/** Newest terms that are reported; each may cost a read from the disk. */
const TERMS_MAX = 1000

/** Returns how far the log was replicated, as positions instead of indexes. */
export async function replicationOf(
  core: Raft,
  log: RaftLog,
  transport: Transport,
  members: readonly MemberStatus[]
): Promise<Replication> {
  const { endPosition } = log
  const { leaderId } = core
  const leader = leaderId === null ? null : transport.lastSecondWith(leaderId)
  const peers = core.peerStatuses().filter(({ state }) => state !== 'down')
  const followers = peers.map(async (peer): Promise<FollowerProgress | null> => {
    const member = members.find(({ uid }) => uid === peer.uid)
    if (member === undefined) return null
    const { sentBytes } = transport.lastSecondWith(peer.id)
    const [durablePosition, sentPosition] = await Promise.all([
      endOf(log, peer.matchIndex),
      endOf(log, peer.nextIndex - 1)
    ])
    return { member, durablePosition, sentPosition, sentBytesInSecond: sentBytes }
  })
  return {
    endPosition,
    leads: core.role === 'leader',
    followers: (await Promise.all(followers)).filter(follower => follower !== null),
    receivedBytesInSecond: leader?.receivedBytes ?? 0,
    leaderPingedMs: leader?.pingedMs ?? 0
  }
}

/** Returns the end of an entry; null if it is not in the log or cannot be located. */
export async function endOf(log: RaftLog, index: number): Promise<number | null> {
  if (index > log.lastIndex) return null
  if (index === log.firstIndex - 1) return log.startPosition
  try {
    const { position, sizeBytes } = await log.locate(index)
    return position + sizeBytes
  } catch (error) {
    if (error instanceof LogError) return null
    throw error
  }
}

/** Returns where each term begins in the log, the newest last. */
export async function termPositionsOf(log: RaftLog): Promise<TermPosition[]> {
  const positions: TermPosition[] = []
  for (const { term, firstIndex } of log.index.terms.starts.slice(-TERMS_MAX)) {
    const position = await endOf(log, firstIndex - 1)
    if (position !== null) positions.push({ term, position })
  }
  return positions
}
