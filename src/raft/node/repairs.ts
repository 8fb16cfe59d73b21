import { type Effect, type RepairReplyMessage, RepairResult } from '../core/index.ts'
import { type Entry, entryHeaderCrc, isPlaceholder, type RaftLog } from '../log/index.ts'

type RepairRequest = Omit<Extract<Effect, { kind: 'serveRepair' }>, 'kind'>

/**
 * Responds to a peer with a damaged entry by sending the local one, if it is intact. The leader's
 * entry only counts while it is leader: after the read, another leader's entry may have replaced
 * it.
 */
export async function serveRepair(
  log: Pick<RaftLog, 'readEntries'>,
  request: RepairRequest,
  isStillLeader: () => boolean,
  send: (to: string, message: RepairReplyMessage, entries: readonly Entry[]) => void
): Promise<void> {
  const { to, index, headerCrc, asLeader, term, prevTerm } = request
  // An unreadable entry counts as missing; the log itself reports the damage.
  const entries = await log.readEntries(index, 1).catch(() => [])
  // R-D15: the requester's state may lack the effects of a placeholder's entry.
  const entry = entries[0] && !isPlaceholder(entries[0]) ? entries[0] : undefined
  const exact = entry !== undefined && entryHeaderCrc(entry.bytes) === headerCrc
  const result = exact
    ? RepairResult.have
    : entry !== undefined && asLeader && isStillLeader()
      ? RepairResult.leaders
      : RepairResult.none
  const attached = result === RepairResult.none || entry === undefined ? [] : [entry]
  send(to, { type: 'repairReply', index, answer: result, term, prevTerm }, attached)
}
