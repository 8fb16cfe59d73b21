/** Commands with an exit status, for scripts that restart the members of a group one at a time. */
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { integerOr, TARGET, type Values, value } from '../cli/options.ts'
import { groupNode } from './memberCommands.ts'
import {
  awaitYes,
  type GroupView,
  hasCaughtUp,
  mayStop,
  type Verdict,
  viewOfGroup
} from './memberReadiness.ts'

const NO = 1
const UNKNOWN = 2

const OPTIONS = {
  ...TARGET,
  nodeId: value('i', 'dLegerSelfId of the member (default: the broker of -b)'),
  wait: integerOr('w', 'wait this many seconds for a yes, and longer while it is catching up', 0)
}

export const raftMayStop = command({
  name: 'raftMayStop',
  description:
    'Ask whether a group keeps its majority without a member. Exit status: 0 yes, 1 no, 2 unknown',
  example: '-c RaftCluster -i n1 -w 60',
  options: OPTIONS,
  failureStatus: UNKNOWN,
  run: (context, options) => ask(context, options, mayStop),
  text: verdictText
})

export const raftCaughtUp = command({
  name: 'raftCaughtUp',
  description:
    'Ask whether a member runs and has the log of its group. Exit status: 0 yes, 1 no, 2 unknown',
  example: '-c RaftCluster -i n1 -w 60',
  options: OPTIONS,
  failureStatus: UNKNOWN,
  run: (context, options) => ask(context, options, hasCaughtUp),
  text: verdictText
})

async function* ask(
  context: CommandContext,
  { nodeId, wait, ...target }: Values<typeof OPTIONS>,
  decide: (view: GroupView, id: string) => Verdict
) {
  if (nodeId === null && target.brokerAddr === null) throw new UsageError('-c needs -i')
  if (wait < 0) throw new UsageError('-w must not be negative')
  const address = await groupNode(context, target)
  let hasResponded = false
  const { isYes, reason } = await awaitYes(context.platform.clock, wait * 1_000, async () => {
    const view = await viewOfGroup(context.admin, [address])
    const [first] = view.statuses.values()
    hasResponded = first !== undefined
    if (first === undefined) return { isYes: false, reason: view.failures.join('; ') }
    const listed = first.members.find(({ brokerAddr }) => brokerAddr === address)
    return decide(view, nodeId ?? listed?.id ?? first.selfId)
  })
  if (!hasResponded) throw new CommandError(reason)
  context.status = isYes ? 0 : NO
  yield { yes: isYes, reason }
}

function verdictText({ yes, reason }: { yes: boolean; reason: string }): string {
  return `${yes ? 'Yes' : 'No'}: ${reason}.\n`
}
