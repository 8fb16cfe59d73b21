import { compareText } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { ConsumerRunningInfo, versionName } from '../../protocol/index.ts'
import { type Command, type CommandContext, flag, required, value } from '../cli/command.ts'
import { processQueueProblems, runningInfoText } from '../text/runningInfoText.ts'
import { brokerOf, connectionOf } from './groupCommands.ts'

/** Time after which all members should have the latest subscription, ms. */
const CONVERGENCE_MS = 120_000
const LINE = '%-10s %-40s %-20s %s%n'

export const consumerStatus: Command = {
  name: 'consumerStatus',
  description: "Show the state of a consumer group's members",
  options: [
    required('g', 'consumerGroup', 'name of the consumer group'),
    value('i', 'clientId', 'client id of one member (default: all, each into a file)'),
    value('b', 'brokerAddr', 'query this broker for the members, host:port'),
    flag('s', 'jstack', 'with thread stacks')
  ],
  async run(context) {
    const { args } = context
    const group = args.required('g')
    const broker = args.get('b') ?? (await brokerOf(context, group))
    const clientId = args.get('i')
    if (clientId === null) await writeAll(context, broker, group)
    else context.write(runningInfoText(await runningInfoOf(context, broker, group, clientId)))
  }
}

/** Returns a member's running info, with the stacks of its threads if `-s` was given. */
export async function runningInfoOf(
  context: CommandContext,
  broker: string,
  group: string,
  clientId: string
): Promise<ConsumerRunningInfo> {
  const { args, admin } = context
  const text = await admin.offsets.runningInfoText(broker, group, clientId, args.has('s'))
  return ConsumerRunningInfo.decode(Buffer.from(text))
}

async function writeAll(context: CommandContext, broker: string, group: string): Promise<void> {
  const { connectionSet } = await connectionOf(context, group, broker)
  const directory = String(Math.round(context.platform.clock.wallMs()))
  const found = new Map<string, ConsumerRunningInfo>()
  context.head(LINE, '#Index', '#ClientId', '#Version', '#ConsumerRunningInfoFile')
  for (const { clientId, version } of connectionSet) {
    try {
      const info = await runningInfoOf(context, broker, group, clientId)
      const name = clientId.replaceAll('/', '_')
      const path = await context.save(directory, name, Buffer.from(runningInfoText(info)))
      found.set(clientId, info)
      context.print(LINE, found.size, clientId, versionName(version), path)
    } catch (error) {
      context.warn(`${clientId}: ${reasonOf(error)}`)
    }
  }
  if (found.size > 0) printAnalysis(context, found)
}

function printAnalysis(
  context: CommandContext,
  found: ReadonlyMap<string, ConsumerRunningInfo>
): void {
  const nowMs = context.platform.clock.wallMs()
  if (!haveSameSubscriptions(found, nowMs)) {
    context.print('%n%nWARN: Different subscription in the same group of consumer!!!%n')
    return
  }
  context.print('%n%nSame subscription in the same group of consumer%n%nRebalance OK%n')
  for (const [clientId, info] of byClientId(found))
    context.write(processQueueProblems(clientId, info, nowMs))
}

function byClientId(
  members: ReadonlyMap<string, ConsumerRunningInfo>
): (readonly [string, ConsumerRunningInfo])[] {
  return [...members].sort(([a], [b]) => compareText(a, b))
}

/** Whether all members have the same subscriptions. Needs at least one member. */
export function haveSameSubscriptions(
  found: ReadonlyMap<string, ConsumerRunningInfo>,
  nowMs: number
): boolean {
  const members = byClientId(found)
  const [, first] = members[0]!
  const isPush = first.properties.get('PROP_CONSUME_TYPE') === 'CONSUME_PASSIVELY'
  const startedMs = Number(first.properties.get('PROP_CONSUMER_START_TIMESTAMP'))
  if (!isPush || nowMs - startedMs <= CONVERGENCE_MS) return true
  const [expected = '', ...others] = members.map(([, { subscriptionSet }]) =>
    subscriptionSet
      .map(({ topic, subString }) => `${topic}@${subString}`)
      .sort(compareText)
      .join('\n')
  )
  return expected !== '' && others.every(each => each === expected)
}
