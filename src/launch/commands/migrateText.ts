/** The results of `mqadmin migrate` as text. */
import { durationText } from '../../admin/index.ts'
import type { CheckReport } from '../../migration/index.ts'
import type {
  Balance,
  MigrationStatus,
  RollbackReport,
  SourceClient,
  Tally,
  VerifyReport
} from '../../protocol/index.ts'

type Row = readonly [name: string, value: string | number]

const SOURCES = { master: 'a master', dledger: 'a DLedger group', controller: 'controller mode' }

function table(rows: readonly Row[]): string[] {
  const width = Math.max(...rows.map(([name]) => name.length))
  return rows.map(([name, value]) => `  ${name.padEnd(width)}  ${value}`)
}

function joined(lines: readonly string[]): string {
  return lines.map(line => `${line}\n`).join('')
}

export function mib(bytes: number): string {
  return `${(bytes / 1024 / 1024).toFixed(1)} MiB`
}

function possibility(problems: readonly string[]): string {
  return problems.length === 0 ? 'possible' : `NOT possible: ${problems.join('; ')}`
}

export function checkText(report: CheckReport, files: readonly string[]): string {
  const { brokers, clients, expectedSeconds, expectedRate, problems, warnings } = report
  return joined([
    `${report.brokerName} in ${report.clusterName}: ${SOURCES[report.kind]}`,
    ...table([
      ...brokers.map(
        ({ address, version, isMaster }): Row => [
          isMaster ? 'master' : 'replica',
          `${address}, ${version}`
        ]
      ),
      ['name servers', report.nameServers],
      ['ports to open', brokers.flatMap(each => [each.address, each.logAddress]).join(', ')],
      ...Object.entries(report.tls).map(([address, text]): Row => ['TLS', `${address}: ${text}`]),
      ['account', report.account ?? 'none needed'],
      ['topics', report.topics],
      ['groups', report.groups],
      ...clients.map(
        ({ language, version, producerGroups, consumerGroups }): Row => [
          'clients',
          `${language} ${version}: ${producerGroups.length} producer and ${consumerGroups.length} consumer groups`
        ]
      ),
      ['log', mib(report.logBytes)],
      ['disk per member', `${mib(report.neededBytes)}, and what arrives until messages expire`],
      ['copy', `about ${durationText(expectedSeconds)} at ${expectedRate} MiB/s`],
      ['rollback', possibility(report.methods.rollback)],
      ['importStore', possibility(report.methods.import)],
      ['exportStore', possibility(report.methods.export)]
    ]),
    ...warnings.map(text => `WARNING: ${text}`),
    ...problems.map(text => `PROBLEM: ${text}`),
    ...files.map(path => `Wrote ${path}`),
    ...(problems.length === 0 ? ['Nothing prevents a live migration.'] : [])
  ])
}

function missingLines(clients: readonly SourceClient[] = []): string[] {
  return clients.map(
    ({ clientId, address, group }) => `NOT ARRIVED: ${clientId} at ${address}, group ${group}`
  )
}

export function statusText({ phase, master, copy, run, missingClients }: MigrationStatus): string {
  const state = {
    copying: `This group copies ${master}, which serves the clients.`,
    replaced: `This group has replaced ${master}.`,
    rollingBack: `This group is being rolled back to ${master}, and passes the clients' requests on to it.`,
    rolledBack: `This group is rolled back: ${master} serves the clients.`
  }[phase]
  const rows: Row[] = []
  if (copy !== null) {
    const { start, position, end, rateLimit, isCaughtUp, problem } = copy
    const size = end === 0 ? '' : `${mib(Math.max(0, position - start))} of ${mib(end - start)}, `
    rows.push(['copied', size + (problem ?? (isCaughtUp ? 'caught up' : 'not caught up yet'))])
    rows.push(['rate limit', rateLimit === 0 ? 'none' : `${rateLimit} MiB/s`])
  }
  if (run !== null) rows.push([run.step, `${run.state}: ${run.text}`])
  return joined([state, ...table(rows), ...missingLines(missingClients)])
}

/** `names` are those of the source and the target. */
export function balanceLines(
  balances: readonly Balance[] | undefined,
  names: readonly [string, string]
): string[] {
  const text = ({ accepted, done, pending }: Tally): string =>
    `${accepted} accepted ${accepted === done + pending ? '=' : '!='} ${done} done + ${pending} pending`
  return table(
    (balances ?? []).flatMap(({ kind, source, target }): Row[] => [
      [`${kind} in ${names[0]}`, text(source)],
      [`${kind} in ${names[1]}`, text(target)]
    ])
  )
}

function recordRows({ records }: VerifyReport): Row[] {
  if (records === undefined) return []
  const { queues, timers, transactions, pops } = records
  const parts = `${queues} of queues + ${timers} of timers + ${transactions} of transactions + ${pops} of POP`
  return [['log records', `${queues + timers + transactions + pops} = ${parts}`]]
}

function clientRows({ clients }: VerifyReport): Row[] {
  if (clients === undefined) return []
  const { count, missingCount } = clients
  const hint = missingCount === 0 ? '' : '; migrate status shows whether the others follow'
  return [['clients', `${count - missingCount} of ${count} have arrived${hint}`]]
}

function equalityText({ isComplete, depth }: VerifyReport): string {
  if (isComplete !== true) return 'Not everything was compared, see above. The rest is equal.'
  return depth === 'all' ? 'No differences.' : 'No differences in the sample.'
}

export function verifyText(report: VerifyReport): string {
  const { differences, differenceCount: count, sourceChecksum, targetChecksum } = report
  const scope = report.depth === 'all' ? 'all' : 'a sample of each queue'
  return joined([
    `Compared ${report.source} with ${report.target} at ${new Date(report.timeMs).toISOString()}, in ${durationText(report.durationMs / 1000)}`,
    ...table([
      ['new members', report.members?.join(', ') ?? 'the leader only'],
      ['topics', report.topics],
      ['groups', report.groups],
      ['accounts', report.accounts],
      ['consumer offsets', report.consumerOffsets],
      ['queues', report.queues],
      ['messages', `${report.messages} (${scope}), ${mib(report.bytes)}`],
      ['checksums', `${sourceChecksum} and ${targetChecksum}`],
      ['delayed messages', report.delayedMessages],
      ['open transactions', report.openTransactions],
      ...recordRows(report),
      ...clientRows(report)
    ]),
    ...balanceLines(report.balances, ['RocketMQ', 'the copy']),
    ...missingLines(report.clients?.missing),
    ...report.notes.map(text => `NOTE: ${text}`),
    ...differences.map(({ kind, subject, text }) => `DIFFERENCE: ${kind} ${subject}: ${text}`),
    count === 0 ? equalityText(report) : `Differences: ${count}.`
  ])
}

export function rollbackText(report: RollbackReport): string {
  return joined([
    `Sent to ${report.master} at ${new Date(report.timeMs).toISOString()}, in ${durationText(report.durationMs / 1000)}`,
    ...table([
      ...(report.heldMs === undefined ? [] : [['requests held', `${report.heldMs} ms`] as const]),
      ['messages', `${report.messages}, all read back and compared`],
      ['renumbered queues', report.renumberedQueues],
      ['consumer offsets', report.consumerOffsets],
      ['changed topics', report.topics],
      ['changed groups', report.groups],
      ['delayed messages', report.delayedMessages],
      ['open transactions', report.openTransactions]
    ]),
    ...balanceLines(report.balances, ['the group', 'RocketMQ']),
    ...report.notes.map(text => `NOTE: ${text}`),
    'RocketMQ serves the clients again. Stop this group.'
  ])
}
