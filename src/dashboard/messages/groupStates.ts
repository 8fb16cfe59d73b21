/** A message's state for each group, and the events that led there. */

import { z } from 'zod'
import {
  availableActions,
  type ClusterTrack,
  nullOnClientError,
  trackMessage
} from '../../admin/index.ts'
import {
  anyAddress,
  type BrokerData,
  compareText,
  type HandlerReport,
  isRejection,
  leaderAddress,
  type ReceivedMessage
} from '../../client/index.ts'
import { DETAILED_STATES, type DetailedState, trackedStateOf } from '../../client/parts.ts'
import { dlqTopic, isGroupTopic, ResponseCode, type TrackedGroup } from '../../protocol/index.ts'
import type { ClusterSource } from '../source.ts'
import { type Event, eventsOf } from './events.ts'

export type State = DetailedState

export const groupStateRow = z.object({
  name: z.string().describe('the consumer group; empty if the topic has none yet'),
  state: z.enum(DETAILED_STATES).describe('see docs/operating/console.md'),
  consumed: z.boolean().describe('whether the state is `consumed`'),
  retry: z.int().describe('number of the retry that the state is about; 0 for the first delivery'),
  atMs: z
    .number()
    .describe('next delivery, or since when it is a dead letter, ms since 1970; else 0'),
  resentMs: z.number().describe('when it was last resent, ms since 1970; else 0'),
  reason: z.string().describe('the last failure; empty if unknown'),
  stack: z.string(),
  progress: z.string().describe("JSON that the handler reported last; empty if there's none"),
  client: z.string().describe('consumer that has it; empty if unknown'),
  isBlocking: z.boolean().describe('whether later messages of its queue or key wait for it'),
  blockerId: z.string().describe('message that blocks it; empty if none'),
  filter: z
    .string()
    .nullable()
    .describe("the group's filter; empty without a connected member, null if unknown"),
  isPopping: z.boolean().describe('whether the group pops, with or without registered members'),
  mayConsume: z.boolean(),
  isCorrected: z.boolean().describe('whether that copy has a corrected body'),
  copyId: z.string().describe('the copy that the state is about'),
  remedies: z.array(z.enum(['retry', 'skip', 'resend']))
})
export type GroupState = z.output<typeof groupStateRow>

export const sentRow = z.object({
  group: z.string().describe('the group whose step sent it'),
  id: z.string().describe("the broker's message id"),
  topic: z.string(),
  name: z.string().describe("its keys, or else the producer's id")
})

export interface GroupStates extends Pick<ClusterTrack, 'sent' | 'moreSent'> {
  /** Topic that the message was sent to. */
  readonly topic: string
  readonly groups: GroupState[]
  readonly moreGroups: number
  readonly events: Event[]
  /** Whether all retries and dead letters were searched. */
  readonly isComplete: boolean
}

const EMPTY_STATE = {
  consumed: false,
  retry: 0,
  atMs: 0,
  resentMs: 0,
  reason: '',
  stack: '',
  progress: '',
  client: '',
  isBlocking: false,
  blockerId: '',
  filter: null,
  isPopping: false,
  mayConsume: true,
  isCorrected: false,
  copyId: '',
  remedies: []
}

/** `brokerName` is that of the broker group that stores the message; empty if it is unknown. */
export async function groupStatesOf(
  source: ClusterSource,
  message: ReceivedMessage
): Promise<GroupStates & { brokerName: string }> {
  const { admin } = source
  const owningBroker = await admin.messages.keeper(message)
  const brokerName = owningBroker?.brokerName ?? ''
  const query = { brokerName, offset: message.commitLogOffset }
  const hasLeader = leaderAddress(owningBroker) !== null
  // The broker does not support the request, or has just lost its leader.
  const found = hasLeader ? await trackMessage(admin, query).catch(nullOnClientError) : null
  if (found === null) return { ...(await byOffsets(source, message, owningBroker)), brokerName }
  const { topic, uniqueKey, moreGroups, sent, moreSent, isComplete } = found
  // Reports only supplement the log.
  const reports = await admin.messages.reports(topic, uniqueKey).catch(() => [])
  const noGroup = { name: '', expression: '', isPopping: false, mayConsume: true }
  const groups = (found.groups.length > 0 ? found.groups : [noGroup]).flatMap(group => {
    const report = reports.find(each => each.group === group.name)
    return groupStateOf(found, group, report) ?? []
  })
  groups.sort(
    (a, b) =>
      DETAILED_STATES.indexOf(a.state) - DETAILED_STATES.indexOf(b.state) ||
      compareText(a.name, b.name)
  )
  const events = eventsOf(found, groups)
  return { topic, groups, moreGroups, events, sent, moreSent, isComplete, brokerName }
}

/** Returns null if the group never received the message, or its copies have expired. */
function groupStateOf(
  found: ClusterTrack,
  { name, expression, isPopping, mayConsume }: TrackedGroup,
  report: HandlerReport | undefined
): GroupState | null {
  const tracked = trackedStateOf(found, name, report)
  if (tracked === null) return null
  const { copy, ...known } = tracked
  const resent = found.copies.findLast(each => each.group === name && each.isResent)
  return {
    name,
    ...known,
    consumed: known.state === 'consumed',
    resentMs: resent?.storeTimestamp ?? 0,
    isBlocking: copy.isBlocking,
    blockerId: copy.blockerId,
    filter: expression,
    isPopping,
    mayConsume,
    isCorrected: copy.isCorrected,
    copyId: copy.id,
    remedies: found.uniqueKey === '' ? [] : availableActions(copy)
  }
}

/** Derives the states from offsets only, for RocketMQ brokers and while a group has no leader. */
async function byOffsets(
  { admin }: ClusterSource,
  { topic, queue, queueOffset, storeTimestamp }: ReceivedMessage,
  owningBroker: BrokerData | undefined
): Promise<GroupStates> {
  const none = {
    topic,
    groups: [],
    moreGroups: 0,
    events: [],
    sent: [],
    moreSent: 0,
    isComplete: false
  }
  const address = anyAddress(owningBroker)
  if (address === null) return none
  const groupStateOf = async (name: string): Promise<GroupState> => {
    if (queue.topic === dlqTopic(name))
      return { ...EMPTY_STATE, name, state: 'dead', atMs: storeTimestamp }
    const { offsetTable } = await admin.offsets.consumeStats(address, name, queue.topic)
    const own = offsetTable.find(([{ queueId }]) => queueId === queue.queueId)
    const isPassed = (own?.[1].consumerOffset ?? 0) > queueOffset
    return { ...EMPTY_STATE, name, state: isPassed ? 'passed' : 'waiting' }
  }
  try {
    const names = isGroupTopic(queue.topic)
      ? [queue.topic.replace(/^%\w+%/, '')]
      : await admin.topics.consumerGroups(address, queue.topic)
    return { ...none, groups: await Promise.all(names.map(groupStateOf)) }
  } catch (error) {
    if (isRejection(error, ResponseCode.NO_PERMISSION)) return none
    throw error
  }
}
