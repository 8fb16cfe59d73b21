import type { VerifyReport } from '../../protocol/index.ts'
import { isApplied } from '../../store/index.ts'
import type { ImportOptions } from '../files/importOptions.ts'
import { QueueFiles } from '../files/queueFiles.ts'
import { SourceLog } from '../files/sourceLog.ts'
import { clientGroupOffsets } from '../live/settingsChanges.ts'
import { type QueueRange, queueIdsOf } from '../queueRanges.ts'
import { compareMessages } from './compareMessages.ts'
import { compareState, LIGHT_NOTE } from './compareState.ts'
import { Findings } from './findings.ts'
import { type ReadableStore, type Snapshot, storeReader, storeSnapshot } from './side.ts'

/**
 * Compares an imported store with what the stopped RocketMQ broker would serve. The import reads
 * that broker's log; this reads its consume queues.
 */
export async function verifyImport(
  options: ImportOptions,
  store: ReadableStore
): Promise<VerifyReport> {
  const { platform, root, logDirectory, directory, plan, depth = 'sample' } = options
  const { disk, clock } = platform
  const { settings, scan } = plan
  const findings = new Findings({ source: root, target: directory, timeMs: clock.wallMs(), depth })
  findings.members.add(options.selfId)
  if (store.tables.light.count > 0) findings.omit(LIGHT_NOTE)
  const log = await SourceLog.open(disk, root, logDirectory)
  const files = new QueueFiles(disk, root, log)
  const isAhead = settings.wasAborted || scan.hasUnconfirmed
  try {
    const target = storeSnapshot(store, Math.max(0, ...settings.delays.keys()))
    const ranges = new Map<string, Map<number, QueueRange>>()
    const later = new Map<string, Map<number, QueueRange>>()
    const idsOf = (topic: string) => settings.queueEnds.get(topic)?.keys() ?? []
    const hasQueues = settings.queuedTo > 0
    if (!hasQueues) findings.omit('Messages were not compared: the store has no consume queues')
    for (const [topic, ids] of hasQueues ? queueIdsOf(settings, idsOf) : []) {
      ranges.set(topic, new Map())
      later.set(topic, new Map())
      for (const queueId of ids) {
        const end = settings.queueEnds.get(topic)?.get(queueId) ?? 0
        const first = (await files.start(topic, queueId, end))?.offset ?? end
        ranges.get(topic)!.set(queueId, { first, end })
        // RocketMQ would first adjust its queues to its log.
        const logged = isAhead ? scan.queues.get(topic)?.get(queueId)?.next : end
        later.get(topic)!.set(queueId, { first, end: logged ?? end })
      }
    }
    const before: Snapshot = { ...settings, ranges }
    // Groups are rewound to the messages that they had in flight.
    const offsets = clientGroupOffsets(settings.offsets, scan.popped)
    const after: Snapshot = { ...settings, offsets, ranges: later }
    const spans = compareState({ before, target, after }, findings)
    balance(options, store, findings)
    compareUsers(options, store, findings)
    await compareMessages(spans, {
      source: (topic, queueId, offset, count) => files.read(topic, queueId, offset, count),
      target: storeReader(store),
      depth,
      findings,
      progress: (done, total) => options.progress('verifying', (100 * done) / total)
    })
  } finally {
    await files.close()
  }
  return findings.report(clock.wallMs())
}

/** Compares what is pending in RocketMQ's log with what the new store has applied. */
function balance(
  { plan: { scan } }: ImportOptions,
  { tables, queues }: ReadableStore,
  findings: Findings
): void {
  let messages = 0
  for (const [topic, ofTopic] of scan.queues)
    for (const [queueId, { first }] of ofTopic) messages += queues.maxOffset(topic, queueId) - first
  findings.records = scan.records
  for (const [kind, source, pending] of [
    ['messages', scan.tallies.messages, messages],
    ['timer messages', scan.tallies.timers, tables.timers.count],
    ['transactions', scan.tallies.transactions, tables.transactions.size]
  ] as const)
    findings.balance({ kind, source, target: { accepted: source.pending, done: 0, pending } })
}

function compareUsers(
  { plan: { users, usersProblem }, access }: ImportOptions,
  { tables }: ReadableStore,
  findings: Findings
): void {
  if (usersProblem !== null && access?.needsUsers === true)
    findings.differ('account', 'users and policies', usersProblem)
  else if (usersProblem !== null) findings.omit(`Users and policies ${usersProblem}`)
  if (users === null) return
  findings.counts.accounts = users.commands.size
  findings.note(`Users and policies are those of ${users.time}, from ${users.path}`)
  for (const [name, commands] of users.commands)
    if (!commands.every(command => isApplied(tables, command)))
      findings.differ('account', name, 'differs in the copy')
}
