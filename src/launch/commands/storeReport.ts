/**
 * Report of checkStore: a line for each file, its problems, and what a start would do about them.
 */

import type { ImportPlan } from '../../migration/index.ts'
import type {
  Fault,
  LogInspection,
  RestorePlan,
  SegmentReport,
  StoreReport
} from '../../store/index.ts'

/** Maximum number of problems listed per file. */
const FAULTS_SHOWN_MAX = 20

export function storeReportText(report: StoreReport): string {
  const lines: string[] = []
  if (report.log === null) {
    lines.push(`log: the broker would refuse to start: ${report.logProblem}`)
  } else {
    describeLog(report.log, lines)
  }
  describeMoved(report, lines)
  describeState(report, lines)
  lines.push(report.isWhole ? 'The store is intact.' : 'The store is DAMAGED.')
  return `${lines.join('\n')}\n`
}

/** Describes the contents of a new group, and what may be lost from the old one. */
export function restorePlanText(plan: Omit<RestorePlan, 'report'>): string {
  const { firstIndex, lastIndex, lastTerm, knownCommit, uncertainty, faults, cutFrom } = plan
  const kept = cutFrom === null ? lastIndex : cutFrom - 1
  const lines = [
    'A NEW GROUP FROM ONE NODE. Everything that only the other disks had is LOST:',
    `  this log has entries ${firstIndex} to ${lastIndex}, last term ${lastTerm}; those up to ${knownCommit} are known to be committed`,
    `  messages acknowledged after entry ${lastIndex}, while this node was down or lagging, are MISSING; this log does not show whether there are any`
  ]
  if (lastIndex > knownCommit) {
    lines.push(
      `  entries ${knownCommit + 1} to ${lastIndex} may never have been acknowledged; the new group keeps them`
    )
  }
  if (uncertainty !== null) lines.push(`  the end of the log is uncertain: ${uncertainty}`)
  if (faults.some(({ index }) => index <= kept))
    lines.push(
      '  applied entries are damaged, and are kept: run mqadmin raftWriteOff after the start'
    )
  if (plan.movedProblems.length > 0)
    lines.push(
      "  consumers stop at the messages of these files. Copy each from another member's raft/moved, or restore a backup instead:",
      ...limited(plan.movedProblems).map(problem => `    ${problem}`)
    )
  if (cutFrom !== null) {
    lines.push(
      `  ${faults.length} entries are damaged, and no other disk can repair them:`,
      ...faults.slice(0, FAULTS_SHOWN_MAX).map(fault => `    ${faultText(fault)}`),
      `  entries ${cutFrom} to ${lastIndex} are DISCARDED (${lastIndex - cutFrom + 1} entries, including those after the damage, because queue offsets must have no gaps)`
    )
    if (knownCommit >= cutFrom) {
      lines.push(
        `  ${knownCommit - cutFrom + 1} of them are known to be committed: their messages are LOST`
      )
    }
  }
  lines.push(`  the new group has entries ${firstIndex} to ${kept}`)
  return `${lines.join('\n')}\n`
}

function describeLog(log: LogInspection, lines: string[]): void {
  const { hardState, recovery } = log
  if (hardState === null) lines.push('hard state: none, the node has never run')
  else {
    const { term, vote, uid, clusterId, incarnation, watermark, commit, start } = hardState
    lines.push(
      `hard state: term ${term}, vote ${vote || 'none'}, uid ${uid}, cluster ${clusterId || 'not known yet'}, incarnation ${incarnation}`,
      `  synced up to entry ${watermark}, committed up to ${commit}, log starts after entry ${start.index} at ${start.position}`,
      `  the last stop was ${hardState.clean ? 'clean' : 'unclean'}${hardState.recovering ? ', while recovering' : ''}`
    )
  }
  for (const segment of log.segments) describeSegment(segment, lines)
  lines.push(
    `log: entries ${log.firstIndex} to ${log.lastIndex}, last term ${log.lastTerm}, ends at ${log.endPosition}`
  )
  if (recovery.cutFrom > 0) {
    lines.push(
      `  the log is torn after entry ${recovery.cutFrom - 1}: a start truncates it there. The rest was never acknowledged, or the group still has it`
    )
  }
  if (recovery.recovering !== null) {
    lines.push(
      `  after a start, the node neither votes nor campaigns until it has caught up with a leader: ${recovery.recovering}`
    )
  }
  if (log.badUnits > 0) {
    lines.push(
      `  ${log.badUnits} units of the index are damaged: a start rewrites them from the log`
    )
  }
  for (const name of log.unexpectedFiles)
    lines.push(`  raft/${name} does not belong there; a start ignores it`)
}

function describeSegment(segment: SegmentReport, lines: string[]): void {
  const { name, entries, firstIndex, lastIndex, firstTerm, lastTerm, messages, usedBytes } = segment
  lines.push(
    entries === 0
      ? `segment ${name}: no entries`
      : `segment ${name}: ${entries} entries ${firstIndex} to ${lastIndex}, terms ${firstTerm} to ${lastTerm}, ${messages} messages, ${usedBytes} bytes`
  )
  for (const fault of segment.faults.slice(0, FAULTS_SHOWN_MAX)) lines.push(`  ${faultText(fault)}`)
  const more = segment.faults.length - FAULTS_SHOWN_MAX
  if (more > 0) lines.push(`  and ${more} more damaged entries`)
}

function faultText({ index, position, sizeBytes, term, headerCrc }: Fault): string {
  const size = sizeBytes === null ? '' : `, ${sizeBytes} bytes`
  const known =
    headerCrc === null
      ? 'unknown: the leader replaces it'
      : `known${term === null ? '' : `, term ${term}`}: any member that has it can repair it`
  return `entry ${index} at ${position}${size} is damaged; its identity is ${known}`
}

function describeMoved({ moved: { files, bytes, problems } }: StoreReport, lines: string[]): void {
  if (files + problems.length === 0) return
  lines.push(`moved messages: ${files} files in raft/moved, ${bytes} bytes`)
  for (const problem of limited(problems)) lines.push(`  ${problem}`)
  if (problems.length > 0)
    lines.push('  the log no longer has these messages: only another member or a backup has them')
}

function limited(problems: readonly string[]): string[] {
  const more = problems.length - FAULTS_SHOWN_MAX
  return [...problems.slice(0, FAULTS_SHOWN_MAX), ...(more > 0 ? [`and ${more} more`] : [])]
}

function describeState({ log, state, derived }: StoreReport, lines: string[]): void {
  if (state.isEmpty) lines.push('state: none, a start applies the log from its beginning')
  else {
    lines.push(`state: ${state.tables} tables, ${state.bytes} bytes`)
    for (const fault of state.faults) lines.push(`  ${fault}`)
    if (state.faults.length > 0) {
      lines.push('  a start quarantines it and rebuilds it from the log, with all queues')
    }
    if (state.cut !== null) {
      lines.push(
        `  ${state.cut.name} has a bad record at byte ${state.cut.atBytes}: a start truncates it there and reapplies the rest from the log`
      )
    }
  }
  if (derived === null) return
  const damaged = derived.queues.filter(queue => queue.damagedBlocks.length > 0)
  const units = derived.queues.reduce(
    (sum, { minOffset, maxOffset }) => sum + maxOffset - minOffset,
    0
  )
  lines.push(
    `queues: ${derived.queues.length} with ${units} messages, as of entry ${derived.appliedIndex}`
  )
  for (const { topic, queueId, blocks, damagedBlocks } of damaged) {
    const shown = damagedBlocks.slice(0, FAULTS_SHOWN_MAX).join(' ')
    lines.push(
      `  ${topic}/${queueId}: ${damagedBlocks.length} of ${blocks} blocks are damaged or missing, starting at offsets ${shown}; a start rebuilds them from the log`
    )
  }
  if (log !== null && derived.appliedIndex > log.lastIndex) {
    lines.push(
      `  that is ahead of the log: a start discards queues, key index and tables, and rebuilds them`
    )
  }
  const runs = derived.runs.filter(run => !run.isWhole)
  lines.push(`key index: ${derived.runs.length} runs`)
  for (const { run } of runs) {
    lines.push(
      `  run ${run.sequence} of ${run.records} keys is damaged or missing; a start rebuilds it from the log`
    )
  }
}

/** Counts what an import would copy. The plan itself contains passwords. */
export function importSummary({ settings, scan, missingBytes, users, usersProblem }: ImportPlan) {
  return {
    firstTimeMs: scan.lastTimeMs === 0 ? null : scan.firstTimeMs,
    lastTimeMs: scan.lastTimeMs || null,
    topics: settings.topics.size,
    groups: settings.groups.length,
    consumerOffsets: settings.offsets.length,
    users: users && { count: users.commands.size, time: users.time },
    usersProblem,
    messages: scan.messages,
    delayedMessages: scan.timers.size,
    openTransactions: scan.halves.size,
    rereadQueues: scan.popped.length,
    skippedMessages: scan.unknown,
    undispatchedTopics: scan.undispatchedTopics,
    missingBytes,
    wasAborted: settings.wasAborted
  }
}

export function importPlanText(plan: ReturnType<typeof importSummary>): string {
  const { firstTimeMs, lastTimeMs, messages, missingBytes, users, usersProblem } = plan
  const dates = [firstTimeMs, lastTimeMs].map(ms => new Date(ms ?? 0).toISOString()).join(' to ')
  const found: [what: string, count: number][] = [
    ['topics', plan.topics],
    ['groups', plan.groups],
    ['consumer offsets', plan.consumerOffsets],
    [`users, as of ${users?.time}`, users?.count ?? 0],
    ['messages', messages],
    ['timer messages that are not delivered yet', plan.delayedMessages],
    ['open transactions, to be checked with their producers', plan.openTransactions],
    ['queues that a group rereads from its first unacknowledged POP message', plan.rereadQueues],
    ['messages of deleted topics (skipped)', plan.skippedMessages]
  ]
  const lines = [
    lastTimeMs === null ? 'The log has no messages.' : `The log covers ${dates}.`,
    ...found.filter(([, count]) => count > 0).map(([what, count]) => `  ${what}: ${count}`)
  ]
  if (plan.consumerOffsets === 0 && messages > 0)
    lines.push('No consumer offsets were found: groups will begin where new ones do.')
  if (usersProblem !== null) lines.push(`Users and policies ${usersProblem}.`)
  if (plan.undispatchedTopics.length > 0)
    lines.push(
      `The last messages of ${plan.undispatchedTopics.join(', ')} are in no queue, and are skipped like those of a deleted topic. If the broker ran in controller mode, copy its epoch file (storePathEpochFile) into the store as epochFileCheckpoint, and import again.`
    )
  if (missingBytes > 0)
    lines.push(
      `The last ${missingBytes} bytes of the log are missing. That can happen in a power loss. If the log is on several disks, name all directories with -l.`
    )
  if (plan.wasAborted)
    lines.push(
      'The broker crashed or is still running (its file "abort" exists). It MUST NOT RUN now.'
    )
  return `${lines.join('\n')}\n`
}
