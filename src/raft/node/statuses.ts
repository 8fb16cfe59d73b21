import { AppendResult, FREE_PERMILLE_MIN, Rank } from '../core/index.ts'
import type { MemberStatus, PeerStatus, RaftCounters, RaftOptions } from '../types.ts'
import type { Driver } from './driver.ts'

/** Returns the other members as this node sees them. Only a leader knows their progress. */
export function peerStatuses(driver: Driver, options: RaftOptions): PeerStatus[] {
  const { core, transport, handshakes } = driver
  const voting = core.peerStatuses().sort((a, b) => Number(a.voter) - Number(b.voter))
  const leading = new Map(voting.map(peer => [peer.id, peer]))
  const known = core.configuration?.members ?? options.peers
  return [...new Set(known.map(peer => peer.id))]
    .filter(id => id !== options.selfId)
    .map(id => ({
      id,
      connected: transport.connected(id),
      problem: transport.problemOf(id),
      matchIndex: leading.get(id)?.matchIndex ?? 0,
      active: leading.get(id)?.active ?? false,
      trimTo: leading.get(id)?.trimTo ?? 0,
      freePermille: leading.get(id)?.freePermille ?? 1000,
      voter: core.configuration?.members.some(m => m.id === id && m.role === 'voter') ?? true,
      paused: leading.get(id)?.result === AppendResult.diskFull,
      brokerAddress: handshakes.addressOf(id),
      ...handshakes.announcedBy(id)
    }))
}

/** Returns all members of the current configuration. */
export function memberStatuses(driver: Driver, options: RaftOptions): MemberStatus[] {
  const { core, transport, handshakes, watch, entryClock, lags } = driver
  const { selfId } = options
  const peers = new Map(core.peerStatuses().map(peer => [peer.uid, peer]))
  const isLeader = core.role === 'leader'
  const { clock } = options.platform
  const ownMs = clock.wallMs() - clock.monotonicMs()
  const own = { minMs: ownMs, maxMs: ownMs }
  return (core.configuration?.members ?? []).map(member => {
    const { id, uid, role, raftAddress, priority } = member
    const peer = peers.get(uid)
    const isSelf = id === selfId
    const durableIndex = isLeader ? core.durableIndex : 0
    const matchIndex = isSelf ? durableIndex : (peer?.matchIndex ?? 0)
    const reading = isSelf ? own : transport.clockOf(id)
    return {
      id,
      uid,
      role,
      raftAddress,
      brokerAddress: handshakes.addressOf(id) ?? member.brokerAddress,
      priority,
      connected:
        isSelf || (peer === undefined ? transport.connected(id, uid) : peer.state !== 'down'),
      matchIndex,
      lagEntries: isLeader ? Math.max(0, core.lastIndex - matchIndex) : 0,
      catchUp: isSelf ? lags.ofSelf() : peer === undefined ? null : lags.of(peer),
      active: isLeader && (isSelf || peer?.active === true),
      diskFull: isSelf
        ? watch.level !== 'ok'
        : peer !== undefined && peer.freePermille < FREE_PERMILLE_MIN,
      paused: peer?.result === AppendResult.diskFull,
      unfit: ((isSelf ? core.rank : (peer?.rank ?? 0)) & Rank.unfit) !== 0,
      clockAheadMs: reading === null ? null : entryClock.aheadMs(reading),
      syncMs: isSelf ? watch.latencyMs : peer?.active === true ? peer.syncMs : null,
      roundTripMs: isSelf ? null : transport.roundTripMsOf(id),
      backoffMs: core.backoffMsOf(id),
      problem: isSelf ? null : transport.problemOf(id)
    }
  })
}

/** Returns a node's totals since its start. */
export function countersOf(driver: Driver): RaftCounters {
  const { log, commits, elections } = driver
  const { writes, syncs, bytesWritten, entriesWritten } = log.statistics()
  return {
    entriesWritten,
    writtenBytes: bytesWritten,
    writes: writes.count,
    syncs: syncs.count,
    syncMsSum: syncs.totalMs,
    commits: commits.commits,
    commitMsSum: commits.sumMs,
    elections
  }
}
