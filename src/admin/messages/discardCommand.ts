import { type Admin, leaderAddress } from '../../client/index.ts'
import { pushTo } from '../../platform/index.ts'
import { DISCARDED_MAX, dlqTopic } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { oneOf, required, value } from '../cli/options.ts'
import { parseTime } from '../text/format.ts'
import { commitResolved, deadLetterQueues } from './resolvedLetters.ts'

export const discardDeadLetters = command({
  name: 'discardDeadLetters',
  description: 'Resolve dead letters without delivering them again',
  example: '-g billing -e now',
  options: {
    groupName: required('g', 'consumer group'),
    ...oneOf({
      msgId: value('i', 'offset message ids, separated by commas'),
      end: value('e', 'all stored before this time: now, ms since 1970, or yyyy-MM-dd#HH:mm:ss:SSS')
    })
  },
  routedBy: ({ groupName }) => dlqTopic(groupName),
  async *run(context, { groupName: group, msgId, end }) {
    const ids = msgId?.split(',')
    if (ids === undefined) await discardBefore(context.admin, group, end!)
    else await discardEach(context.admin, group, ids)
    await commitResolved(context, group)
    yield { group, discarded: ids === undefined ? null : new Set(ids).size }
  },
  text: ({ discarded }) =>
    discarded === null
      ? 'Dead letters before that time are discarded\n'
      : `Dead letters discarded: ${discarded}\n`
})

async function discardBefore(admin: Admin, group: string, time: string): Promise<void> {
  const endMs = time === 'now' ? Number.POSITIVE_INFINITY : parseTime(time)
  if (endMs === null) throw new CommandError(`"${time}" is not a time`)
  const queues = await deadLetterQueues(admin, group)
  if (queues.length === 0) throw new CommandError(`${group} has no dead letters`)
  for (const { queue, address } of queues) {
    const end = Number.isFinite(endMs)
      ? await admin.messages.offsetByTime(queue, endMs)
      : await admin.messages.maxOffset(queue)
    if (end > ((await admin.offsets.get(group, queue)) ?? 0))
      await admin.offsets.set(address, group, queue, end)
  }
}

/** Changes nothing unless all ids are dead letters of the group. */
async function discardEach(admin: Admin, group: string, ids: readonly string[]): Promise<void> {
  const byLeader = new Map<string, number[]>()
  for (const id of ids) {
    const message = await admin.messages.atRegisteredBrokers(id.trim())
    if (!message || message.queue.topic !== dlqTopic(group))
      throw new CommandError(`${dlqTopic(group)} has no message ${id}`)
    const leader = leaderAddress(await admin.messages.keeper(message))
    if (leader === null)
      throw new CommandError(`the broker group of ${message.offsetMessageId} has no leader`)
    pushTo(byLeader, leader, message.commitLogOffset)
  }
  for (const [leader, positions] of byLeader)
    for (let at = 0; at < positions.length; at += DISCARDED_MAX)
      await admin.tracking.discard(leader, group, positions.slice(at, at + DISCARDED_MAX))
}
