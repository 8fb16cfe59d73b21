/** The commands that apply a cluster file and write one (docs/operating/cluster-file.md). */
import { basename, dirname } from 'node:path'
import { decodeText } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { readWhole } from '../cli/input.ts'
import { BROKER_OR_CLUSTER, flag, nameList, required, type Values, value } from '../cli/options.ts'
import type { Plan } from './index.ts'
import {
  type ActionCounts,
  changeText,
  countActions,
  type PlannedChange,
  subjectText
} from './planText.ts'
import { ClusterFileError } from './problems.ts'

/** The exit status of `--diff --exitCode` if the cluster differs from the file. */
const DIFFERS_STATUS = 2
/** The key of an export's text, which JSON output omits. */
const FILE_TEXT = Symbol('text of the file')

/** The options of all commands that apply a plan. */
export const PLAN_OPTIONS = {
  diff: flag('', 'only check the file and show the plan'),
  allowDataLoss: flag('', 'also make the changes that hide or delete messages'),
  moveKeys: flag('', 'also make the changes that move the keys of an ordered topic')
}

const TARGET = {
  clusterName: value('c', 'name of the cluster, if the name servers know several'),
  brokerAddr: { ...BROKER_OR_CLUSTER.brokerAddr, description: 'only this broker group, host:port' }
}

export type PlanResult =
  | ({ type: 'change' } & PlannedChange)
  | { type: 'note'; text: string }
  | ({ type: 'plan' | 'applied' } & ActionCounts)

export function loadPlanner(): Promise<typeof import('./index.ts')> {
  return import('./index.ts')
}

export const apply = command({
  name: 'apply',
  description:
    'Make topics, consumer groups, users, policies and quotas match a file (docs/operating/cluster-file.md)',
  example: '-f ./cluster.yml --diff',
  options: {
    filename: {
      ...required('f', "cluster file, or a list or export of RocketMQ's; - reads standard input"),
      rejectsRepeats: true
    },
    ...TARGET,
    ...PLAN_OPTIONS,
    prune: flag('', 'delete what the file owns and omits, and reset the settings that it omits'),
    exitCode: flag('', `with --diff, exit with ${DIFFERS_STATUS} if there are changes`),
    skipPasswordFiles: flag(
      '',
      'read no passwordFile: users keep theirs, and new ones are left out'
    )
  },
  async *run(context, options): AsyncGenerator<PlanResult> {
    const { filename, prune, skipPasswordFiles } = options
    const planner = await loadPlanner()
    const plan = await reportingProblems(context, filename, async () => {
      const file = await planner.parseClusterFile(decodeText(await readWhole(context.io, filename)))
      const passwords = await planner.readPasswords(context.io, file, filename, skipPasswordFiles)
      return planner.planCluster(await planner.clusterState(context.admin, options), file, {
        ...callerOptions(context),
        prune,
        passwords,
        missingPassword: !skipPasswordFiles ? 'reject' : options.diff ? 'assume' : 'skip'
      })
    })
    yield* planResults(plan)
    if (options.diff && options.exitCode && plan.changes.length > 0) context.status = DIFFERS_STATUS
    if (options.diff || plan.changes.length === 0) return
    assertConsent(plan, options)
    await planner.executePlan(context, plan)
    yield { type: 'applied', ...countActions(plan.changes) }
  },
  text: planResultText
})

export const exportCommand = command({
  name: 'export',
  description: 'Write the topics, consumer groups, users, policies and quotas as a file for apply',
  example: '-f ./cluster.yml',
  options: {
    filename: value('f', 'file to write; by default standard output'),
    ...TARGET,
    only: value('', 'only these names and prefixes, such as Orders,shop-*', nameList),
    passwords: value('', 'also write the passwords, as files in this directory'),
    schema: flag('', 'write the JSON Schema of the format instead')
  },
  async *run(context, options) {
    const { filename, only, passwords } = options
    const planner = await loadPlanner()
    const path = filename === '-' ? null : filename
    const describe = async (): Promise<object> => {
      const state = await planner.clusterState(context.admin, options)
      const selection = { owns: only ?? undefined, withPasswords: passwords !== null }
      const content = await planner.exportCluster(state, selection)
      if (passwords === null) return content
      return planner.withPasswordFiles(context.io, content, passwords, dirname(path ?? '.'))
    }
    const content: object = options.schema ? planner.jsonSchema() : await describe()
    const text = options.schema
      ? `${JSON.stringify(content, null, 2)}\n`
      : await planner.yamlText(content)
    if (path !== null) await context.save(dirname(path), basename(path), Buffer.from(text))
    yield { path, content, [FILE_TEXT]: text }
  },
  isTextCode: true,
  text: result => (result.path === null ? result[FILE_TEXT] : `Wrote ${result.path}.\n`)
})

export function callerOptions({ credentials, platform }: CommandContext): {
  account: string | null
  nowMs: number
} {
  return { account: credentials?.accessKey ?? null, nowMs: platform.clock.wallMs() }
}

/** Runs the checks of a file. If they find several problems, it prints each on its own line. */
export async function reportingProblems<T>(
  context: CommandContext,
  path: string,
  check: () => Promise<T>
): Promise<T> {
  try {
    return await check()
  } catch (error) {
    if (!(error instanceof ClusterFileError)) throw error
    const name = path === '-' ? 'standard input' : path
    if (error.problems.length > 1)
      for (const problem of error.problems) context.warn(`${name}: ${problem}`)
    throw new CommandError(`nothing was changed: ${name}: ${error.message}`, { cause: error })
  }
}

/** @throws CommandError if the plan has a risk whose option is missing. */
export function assertConsent({ changes }: Plan, options: Values<typeof PLAN_OPTIONS>): void {
  const open = changes.flatMap(change =>
    change.risks.filter(({ option }) => !options[option]).map(risk => ({ change, ...risk }))
  )
  const [first] = open
  if (first === undefined) return
  const flags = [...new Set(open.map(({ option }) => `--${option}`))].join(' ')
  const more = open.length > 1 ? `, and ${open.length - 1} more (see --diff)` : ''
  throw new CommandError(
    `nothing was changed: ${subjectText(first.change)}: the plan ${first.text}${more}. To accept that, add ${flags}`
  )
}

export function* planResults({ changes, notes }: Plan): Generator<PlanResult> {
  for (const { kind, name, action, fields, risks } of changes)
    yield { type: 'change', kind, name, action, fields, risks }
  for (const text of notes) yield { type: 'note', text }
  yield { type: 'plan', ...countActions(changes) }
}

export function planResultText(result: PlanResult): string {
  if (result.type === 'change') return changeText(result)
  if (result.type === 'note') return `Note: ${result.text}.\n`
  const { create, change, delete: deleted } = result
  if (result.type === 'applied')
    return `Applied: ${create} created, ${change} changed, ${deleted} deleted.\n`
  if (create + change + deleted === 0) return 'No changes.\n'
  return `\nPlan: ${create} to create, ${change} to change, ${deleted} to delete.\n`
}
