/** A member of a Raft group in `dLegerPeers`. */
export interface PeerAddress {
  id: string
  host: string
  port: number
}

const PEER_TEXT = /^([A-Za-z0-9_.]+)-(.+):(\d{1,5})$/

/**
 * Parses `dLegerPeers`: `n0-127.0.0.1:40911;n1-…`. Returns an error message for the first invalid
 * part.
 */
export function parsePeers(text: string): PeerAddress[] | string {
  const peers: PeerAddress[] = []
  for (const part of text.split(';')) {
    const entry = part.trim()
    if (entry === '') continue
    const match = PEER_TEXT.exec(entry)
    if (match === null) return `"${entry}" is not of the form n0-host:port`
    const peer = {
      id: match[1]!,
      host: match[2]!.replace(/^\[(.*)\]$/, '$1'),
      port: Number(match[3])
    }
    if (peer.port > 65_535) return `"${entry}" names port ${peer.port}, the highest is 65535`
    if (peers.some(other => other.id === peer.id)) return `${peer.id} is listed twice`
    peers.push(peer)
  }
  return peers.length === 0 ? 'it is empty' : peers
}

const DIGITS = /\d+/
const SLAVE_ID = /^s(\d+)$/

/**
 * Returns the broker id of a member that does not lead: the number in its name + 1 (n1 is 2), as
 * RocketMQ's `DLedgerRoleChangeHandler`.
 */
export function followerBrokerId(selfId: string): number {
  const match = DIGITS.exec(selfId)
  return match === null ? 1 : Number(match[0]) + 1
}

/**
 * Returns the smallest id that no other member has, for a master that follows one of its slaves.
 */
export function freeBrokerId(group: {
  readonly selfId: string
  readonly members: readonly { readonly id: string }[]
}): number {
  const taken = group.members
    .filter(({ id }) => id !== group.selfId)
    .map(({ id }) => Number(SLAVE_ID.exec(id)?.[1] ?? followerBrokerId(id)))
  let brokerId = 1
  while (taken.includes(brokerId)) brokerId += 1
  return brokerId
}
