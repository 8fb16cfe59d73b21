/**
 * Commands that create or change many topics or groups from a file: a JSON list in RocketMQ's
 * format, or the output of `exportMetadata`. They use the planner of `apply`.
 */
import { decodeText } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { readWhole } from '../cli/input.ts'
import { required, TARGET, type Values } from '../cli/options.ts'
import {
  assertConsent,
  callerOptions,
  loadPlanner,
  PLAN_OPTIONS,
  type PlanResult,
  planResults,
  planResultText,
  reportingProblems
} from './applyCommands.ts'

const OPTIONS = {
  ...TARGET,
  filename: required('f', 'file with a JSON list of their settings, or from exportMetadata'),
  ...PLAN_OPTIONS
}

export const updateTopicList = command({
  name: 'updateTopicList',
  description: 'Create or change topics from a file; the settings that it omits are kept',
  example: '-c RaftCluster -f ./topics.json',
  options: OPTIONS,
  async *run(context, options) {
    const { names: topics, addresses } = yield* applyList(context, 'topics', options)
    for (const brokerAddr of addresses) yield { brokerAddr, topics }
  },
  text: result =>
    'type' in result ? planResultText(result) : submittedText('topic', result.brokerAddr)
})

export const updateSubGroupList = command({
  name: 'updateSubGroupList',
  description: 'Create or change consumer groups from a file; the settings that it omits are kept',
  example: '-c RaftCluster -f ./groups.json',
  options: OPTIONS,
  async *run(context, options) {
    const { names: groups, addresses } = yield* applyList(context, 'consumerGroups', options)
    for (const brokerAddr of addresses) yield { brokerAddr, groups }
  },
  text: (result, { clusterName }) =>
    'type' in result
      ? planResultText(result)
      : submittedText(clusterName === null ? 'group' : 'subscription group', result.brokerAddr)
})

/**
 * Applies one section of the file, or with `--diff` yields its plan. Returns the section's names,
 * and the leaders at which it was applied.
 */
async function* applyList(
  context: CommandContext,
  section: 'topics' | 'consumerGroups',
  options: Values<typeof OPTIONS>
): AsyncGenerator<PlanResult, { names: string[]; addresses: string[] }> {
  const { filename: path } = options
  if (path !== '-' && !(await context.platform.disk.exists(path)))
    throw new CommandError(`the file path ${path} does not exists`)
  const planner = await loadPlanner()
  const text = decodeText(await readWhole(context.io, path))
  if (!planner.isRocketMqText(text))
    throw new CommandError(`${path} is not a JSON list, nor a file of exportMetadata`)
  const file = await reportingProblems(context, path, () => planner.parseClusterFile(text))
  const names = Object.keys(file[section] ?? {})
  const other = section === 'topics' ? 'consumerGroups' : 'topics'
  if (file.origin === 'rocketmqList' && Object.keys(file[other] ?? {}).length > 0)
    throw new CommandError(
      `${path} lists ${section === 'topics' ? 'consumer groups' : 'topics'}: use mqadmin apply`
    )
  const state = await planner.clusterState(context.admin, options)
  const plan = await reportingProblems(context, path, () =>
    planner.planCluster(
      state,
      { origin: file.origin, [section]: file[section] },
      {
        ...callerOptions(context),
        prune: false,
        passwords: new Map(),
        missingPassword: 'skip'
      }
    )
  )
  if (options.diff) {
    yield* planResults(plan)
    return { names, addresses: [] }
  }
  assertConsent(plan, options)
  for (const note of plan.notes) context.warn(note)
  await planner.executePlan(context, plan)
  return { names, addresses: state.groups.map(({ address }) => address) }
}

function submittedText(what: string, address: string): string {
  return `submit batch of ${what} config to ${address} success, please check the result later.\n`
}
