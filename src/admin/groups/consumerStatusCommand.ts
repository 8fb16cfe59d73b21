import { compareText } from '../../client/index.ts'
import { printable, reasonOf } from '../../platform/index.ts'
import { ConsumerRunningInfo, versionName } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { flag, required, value } from '../cli/options.ts'
import { table, textOf } from '../text/format.ts'
import { problemText, queueProblems, runningInfoText } from '../text/runningInfoText.ts'
import { propertiesValue, SOURCE } from '../text/values.ts'
import { brokerOf, connectionOf } from './groupCommands.ts'

/** Time after which all members should have the latest subscription, ms. */
const CONVERGENCE_MS = 120_000
const FILES = table('%-10s %-40s %-20s %s%n', '#Index|#ClientId|#Version|#ConsumerRunningInfoFile')

export const consumerStatus = command({
  name: 'consumerStatus',
  description: "Show the state of a consumer group's members",
  example: '-g billing -i 10.0.0.21@4711',
  options: {
    consumerGroup: required('g', 'name of the consumer group'),
    clientId: value('i', 'client id of one member (default: all, each into a file)'),
    brokerAddr: value('b', 'query this broker for the members, host:port'),
    jstack: flag('s', 'with thread stacks')
  },
  async *run(context, { consumerGroup: group, clientId, brokerAddr, jstack }) {
    const broker = brokerAddr ?? (await brokerOf(context, group))
    if (clientId === null) return yield* saveAll(context, broker, group, jstack)
    const info = await runningInfoOf(context, broker, group, clientId, jstack)
    yield {
      type: 'member' as const,
      clientId,
      properties: propertiesValue(info.properties),
      subscriptions: info.subscriptionSet,
      queues: info.mqTable.map(([queue, state]) => ({ ...queue, ...state })),
      rates: info.statusTable,
      jstack: info.jstack ?? null,
      [SOURCE]: info
    }
  },
  head: ({ clientId }) => (clientId === null ? FILES.head() : ''),
  text(row, _, index) {
    if (row.type === 'member') return runningInfoText(row[SOURCE])
    if (row.type === 'file') return FILES.row(index + 1, row.clientId, row.version, row.path)
    return row.hasSameSubscriptions
      ? `\n\nSame subscription in the same group of consumer\n\nRebalance OK\n${textOf(row.problems, problemText)}`
      : '\n\nWARN: Different subscription in the same group of consumer!!!\n'
  }
})

/** Returns a member's running info; with `jstack`, also the stacks of its threads. */
export async function runningInfoOf(
  { admin }: CommandContext,
  broker: string,
  group: string,
  clientId: string,
  jstack = false
): Promise<ConsumerRunningInfo> {
  const text = await admin.offsets.runningInfoText(broker, group, clientId, jstack)
  return ConsumerRunningInfo.decode(Buffer.from(text))
}

async function* saveAll(context: CommandContext, broker: string, group: string, jstack: boolean) {
  const { connectionSet } = await connectionOf(context, group, broker)
  const directory = String(Math.round(context.platform.clock.wallMs()))
  const found = new Map<string, ConsumerRunningInfo>()
  for (const { clientId, version } of connectionSet) {
    try {
      const info = await runningInfoOf(context, broker, group, clientId, jstack)
      const name = printable(clientId).replaceAll('/', '_')
      const path = await context.save(directory, name, Buffer.from(runningInfoText(info)))
      found.set(clientId, info)
      yield { type: 'file' as const, clientId, version: versionName(version), path }
    } catch (error) {
      context.warn(`${clientId}: ${reasonOf(error)}`)
    }
  }
  if (found.size === 0) return
  const nowMs = context.platform.clock.wallMs()
  yield {
    type: 'analysis' as const,
    hasSameSubscriptions: haveSameSubscriptions(found, nowMs),
    problems: byClientId(found).flatMap(([clientId, info]) => queueProblems(clientId, info, nowMs))
  }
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
