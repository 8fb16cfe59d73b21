import type { Logger } from '../../../platform/index.ts'
import type { Member, Raft } from '../../core/index.ts'
import type { RaftOptions, RaftPeer } from '../../types.ts'
import { GroupClock } from '../clocks/groupClock.ts'
import { factsOf } from './handshakes.ts'
import type { Address, PeerAddresses } from './peerStream.ts'
import type { Transport } from './transport.ts'

/**
 * Returns the peers to connect to: the members of the configuration, at their addresses there and,
 * if different, at those in the configuration file, so that a group that was moved as a whole can
 * reconnect. Without a configuration, returns the peers in the file. Includes the sender of a
 * snapshot, which may have become a member while this node was down.
 */
function peersOf(
  core: Raft,
  { peers, selfId }: RaftOptions,
  snapshotSource: Member | null
): PeerAddresses[] {
  const addressesById = new Map<string, Address[]>()
  const add = (id: string, address: Address | null): void => {
    if (id === selfId) return
    const known = addressesById.get(id) ?? []
    addressesById.set(id, known)
    const same = known.some(at => at.host === address?.host && at.port === address.port)
    if (address !== null && !same) known.push(address)
  }
  for (const { id, raftAddress } of [...core.possibleMembers].reverse())
    add(id, parseAddress(raftAddress))
  const hasConfiguration = core.configuration !== null
  for (const { id, host, port } of peers)
    if (!hasConfiguration || addressesById.has(id)) add(id, { host, port })
  if (snapshotSource !== null) add(snapshotSource.id, parseAddress(snapshotSource.raftAddress))
  return [...addressesById]
    .map(([id, addresses]) => ({ id, addresses }))
    .filter(({ addresses }) => addresses.length > 0)
}

/** Connects to the current members. Returns the peers whose connection was closed as a result. */
export function connectPeers(
  core: Raft,
  options: RaftOptions,
  transport: Transport,
  snapshotSource: Member | null
): string[] {
  const lost = transport.connectTo(peersOf(core, options, snapshotSource))
  transport.keepOnly(hello => core.keepsConnection(factsOf(hello)))
  return lost
}

/** Creates the group clock from this node and the voters that `transport` connects it to. */
export function groupClock(
  core: Raft,
  { platform, peers, selfId }: RaftOptions,
  transport: Transport
): GroupClock {
  return new GroupClock(platform.clock, () =>
    (core.configuration?.members.filter(({ role }) => role === 'voter') ?? peers)
      .filter(({ id }) => id !== selfId)
      .map(({ id }) => transport.clockOf(id))
  )
}

/** Returns null if `text` is not host:port. */
export function parseAddress(text: string): Address | null {
  const at = text.lastIndexOf(':')
  const port = Number(text.slice(at + 1))
  if (at < 1 || !Number.isInteger(port) || port < 1 || port > 65_535) return null
  return { host: text.slice(0, at), port }
}

/**
 * Logs differences between the configuration file and the group's configuration, which wins (R-M6).
 * The file only matters at the first start.
 */
export function logPeerMismatches(
  members: readonly Member[],
  peers: readonly RaftPeer[],
  logger: Logger
): void {
  const byName = (a: string, b: string): number => (a < b ? -1 : 1)
  const ids = [...new Set(members.map(member => member.id))].sort(byName)
  const listed = peers.map(peer => peer.id).sort(byName)
  if (ids.join() !== listed.join()) {
    logger.warn(
      'LMQ1049: dLegerPeers lists different members than the group has: the members of the group apply, and mqadmin check reports missing ones',
      { members: ids.join(' '), dLegerPeers: listed.join(' ') }
    )
  }
  for (const { id, host, port } of peers) {
    const member = members.findLast(known => known.id === id)
    if (member === undefined || member.raftAddress === `${host}:${port}`) continue
    logger.warn(
      `LMQ1050: dLegerPeers has a different address for ${id} than the group: it is tried second, and mqadmin raftUpdateMember changes the group's`,
      { group: member.raftAddress, dLegerPeers: `${host}:${port}` }
    )
  }
}
