/** Generates the reference pages from the tables that the code uses. */
import { readdirSync, readFileSync } from 'node:fs'
import type { Command } from '../../src/admin/cli/command.ts'
import { completion } from '../../src/admin/cli/completion.ts'
import { type OptionSpec, specsOf } from '../../src/admin/cli/options.ts'
import { acceptedOptions, alternativesOf, argumentOf } from '../../src/admin/cli/usage.ts'
import { logCodes } from '../../src/admin/codes/index.ts'
import { ALL_COMMANDS } from '../admin/examples.ts'
import { FAILOVER_PAGE, failoverPage } from '../programs/interop/faults/table.ts'
import { INTEGRATIONS_PAGE, integrationsPage } from '../programs/interop/results.ts'
import { CLIENTS_PAGE, clientsPage } from './clientsSection.ts'
import { clusterFilePage, clusterFileSchema } from './clusterFilePage.ts'
import { COMPATIBILITY_PAGE, compatibilityPage } from './differencesSection.ts'
import { figurePages } from './figures.ts'
import { code, page, table, text } from './markdown.ts'
import { protocolPage } from './protocolPage.ts'
import { resultShapes } from './resultShapes.ts'
import { settingsPage } from './settingsPage.ts'
import { topicKindsPage } from './topicKindsPage.ts'

const byName = (a: { name: string }, b: { name: string }): number =>
  a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1

function optionTable(options: readonly OptionSpec[]): string {
  const rows = options.map(({ short, long, takesValue, description }) => {
    const value = takesValue === 'optional' ? ' [VALUE]' : takesValue ? ' VALUE' : ''
    const names = [...(short === '' ? [] : [`-${short}`]), `--${long}${value}`]
    return [names.map(code).join(', '), text(description)]
  })
  return table(['Option', 'Description'], rows)
}

function commandBlocks(command: Command, shape: string | undefined): string[] {
  const { name, alias, description } = command
  if (shape === undefined || /\b(unknown|any)\b(?!")/.test(shape))
    throw new Error(`the results of ${name} have no known type: ${shape}`)
  const options = specsOf(command.options).filter(({ role }) => role !== 'argument')
  const argument = argumentOf(command)
  const oneOf = alternativesOf(command).map(({ short }) => short)
  const words = ['mqadmin', name]
  if (argument !== undefined) words.push(`[${argument}]`)
  for (const { short, long, required } of options)
    if (required) words.push(`${short === '' ? `--${long}` : `-${short}`} <${long}>`)
  if (oneOf.length > 0) words.push(`(-${oneOf[0]} … | -${oneOf[1]} …)`)
  if (options.some(option => !option.required)) words.push('[options]')
  return [
    `### ${name}`,
    text(description.replace(/\.?$/, '.')) + (alias === undefined ? '' : ` Alias: ${code(alias)}.`),
    `\`\`\`text\n${words.join(' ')}\n\`\`\``,
    ...(options.length === 0 ? [] : [optionTable(options)]),
    `Example:\n\n\`\`\`sh\nmqadmin ${name} ${command.example}\n\`\`\``,
    `Each result:\n\n\`\`\`text\n${shape}\n\`\`\``
  ]
}

function commandsPage(): string {
  const shapes = resultShapes()
  const commands = ALL_COMMANDS.toSorted(byName)
  return page('mqadmin commands', 'the command definitions in src/admin', [
    `This page lists every command of \`bin/mqadmin\` with its options, and the results that it prints
with [\`--format json\`](../operating/tools.md#json-output). Command names are not case-sensitive.
[Tools](../operating/tools.md) shows the everyday ones in use. To get the same help in a terminal:`,
    '```sh\nbin/mqadmin help updateTopic\n```',
    'The examples use the cluster of `scripts/fast-try.sh`, after `export NAMESRV_ADDR=127.0.0.1:9876`. Tests run each of them, with their own addresses, paths and ids.',
    '## Common options',
    optionTable(acceptedOptions({ ...completion, options: {} })),
    '## Commands',
    ...commands.flatMap(command => commandBlocks(command, shapes.get(command.name)))
  ])
}

/** The placeholder in the template of a wrapper. */
const NAME = `\${name}`

export interface Metric {
  readonly name: string
  readonly type: string
  readonly help: string
}

/**
 * Finds the calls of `MetricFamilies` in the broker's source: a running broker omits the metrics of
 * features that are not in use. A file may wrap them in a function that adds a prefix or suffix.
 */
export function declaredMetrics(): Metric[] {
  const files = readdirSync('src/broker', { recursive: true, encoding: 'utf8' })
  return files
    .filter(file => file.endsWith('.ts'))
    .flatMap(file => {
      const source = readFileSync(`src/broker/${file}`, 'utf8')
      const wrappers = source.matchAll(/const (\w+) = \(name.*=>\s*families\.(\w+)\(\s*`(.+?)`/g)
      const callees = [
        ...['gauge', 'counter', 'histogram'].map(type => [`families\\.${type}`, type, NAME]),
        ...Array.from(wrappers, ([, callee, type, template]) => [
          `(?<!\\.)${callee}`,
          type,
          template
        ])
      ]
      return callees.flatMap(([callee, type = '', template = '']) => {
        const calls = source.matchAll(
          new RegExp(`${callee}\\(\\s*'(\\w+)',\\s*(['"])(.*?)\\2`, 'g')
        )
        return Array.from(calls, ([, name = '', , help = '']) => ({
          name: template.replace(NAME, name),
          type,
          help
        }))
      })
    })
    .sort(byName)
}

function metricsPage(): string {
  const metrics = declaredMetrics()
  const listOf = (prefix: string): string =>
    metrics
      .filter(({ name }) => name.startsWith(prefix))
      .map(({ name, type, help }) => `- **${code(name)}** (${type}): ${text(help)}`)
      .join('\n')
  return page('Metrics', 'the metric definitions in src/broker', [
    'This page lists the Prometheus metrics of a broker. Set `metricsExporterType=PROM` ([settings](settings.md#metrics)), restart the broker, and scrape it:',
    '```sh\ncurl http://BROKER:5557/metrics\n```',
    `Every metric has the labels \`cluster\`, \`node_type\` and \`node_id\` (the broker name). The broker also exports
the standard \`process_*\` and \`nodejs_*\` metrics. \`deploy/prometheus\` contains alert rules and a Grafana dashboard.`,
    "## RocketMQ's metrics",
    'These have the same names as in RocketMQ 5.3. [Compatibility](compatibility.md) lists the missing ones.',
    listOf('rocketmq_'),
    "## LedgerMQ's metrics",
    listOf('ledgermq_')
  ])
}

/** Returns the table in the docstring of `ClientErrorCode`. */
function clientErrorTable(): string {
  const source = readFileSync('src/client/errors.ts', 'utf8')
  const docstring = source.slice(0, source.indexOf('export type ClientErrorCode'))
  const rows = Array.from(docstring.matchAll(/^ \* (\|.*)$/gm), ([, row]) => row)
  if (rows.length === 0) throw new Error('The docstring of ClientErrorCode contains no table')
  return rows.join('\n')
}

function codesPage(): string {
  const entries = Object.entries(logCodes).sort(([a], [b]) => (a < b ? -1 : 1))
  return page('Log and error codes', 'src/admin/codes and src/client/errors.ts', [
    `Every WARN and ERROR log line begins with a code. The text of a line may change between versions, but
its code does not, so match alerts on the code. To look one up in a terminal, without a cluster:`,
    `\`\`\`sh\nbin/mqadmin explainCode ${entries[0]?.[0]}\n\`\`\``,
    '## Log codes',
    ...entries.flatMap(([code, { level, summary, remedy }]) => [
      `### ${code}`,
      `**${level.toUpperCase()}**: ${text(summary)}`,
      `Remedy: ${text(remedy)}`
    ]),
    '## Client error codes',
    'The Node.js client rejects a failed call with a `ClientError`. Its `code` is one of these:',
    clientErrorTable()
  ])
}

/** The generators, by the path of their page. */
export const referencePages: Readonly<Record<string, () => string>> = {
  'docs/reference/settings.md': settingsPage,
  'docs/reference/commands.md': commandsPage,
  'docs/reference/metrics.md': metricsPage,
  'docs/reference/codes.md': codesPage,
  'docs/reference/protocol.md': protocolPage,
  'docs/reference/topic-kinds.md': topicKindsPage,
  'docs/reference/cluster-file.md': clusterFilePage,
  'docs/reference/cluster-file.schema.json': clusterFileSchema,
  [CLIENTS_PAGE]: clientsPage,
  [COMPATIBILITY_PAGE]: compatibilityPage,
  [FAILOVER_PAGE]: failoverPage,
  [INTEGRATIONS_PAGE]: integrationsPage,
  ...figurePages
}
