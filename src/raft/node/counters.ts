import type { RaftCounters } from '../types.ts'
import type { Driver } from './driver.ts'

/** Returns a node's totals since its start. */
export function countersOf(driver: Driver): RaftCounters {
  const { log, proposer, commits, transport, elections } = driver
  const { writes, syncs, bytesWritten, entriesWritten } = log.statistics()
  return {
    entriesProposed: proposer.proposed,
    entriesWritten,
    writtenBytes: bytesWritten,
    writes: writes.count,
    writeMsSum: writes.totalMs,
    writeMsMax: writes.maxMs,
    syncs: syncs.count,
    syncMsSum: syncs.totalMs,
    syncMsMax: syncs.maxMs,
    commits: commits.commits,
    commitMsSum: commits.sumMs,
    commitMsMax: commits.maxMs,
    sentBytes: transport.sentBytes,
    receivedBytes: transport.receivedBytes,
    elections
  }
}
