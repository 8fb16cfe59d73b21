/** Finds what a broker would reject in the change of a topic, and what would lose messages. */
import {
  featureProblem,
  isOrderedByKey,
  keepsOrder,
  ordersKeylessByQueue,
  type TopicConfig,
  TopicPerm,
  timeToLiveMs,
  topicKindOf
} from '../../protocol/index.ts'
import { nullOnClientError } from '../cli/errors.ts'
import type { Planning } from './plan.ts'
import { countText, type Risk } from './planText.ts'
import type { GroupState } from './state.ts'

const HOUR_MS = 3_600_000

type KindSettings = Parameters<typeof keepsOrder>[0]

/** Returns a topic's settings in the form that the table of kinds reads. */
export function kindSettingsOf(config: TopicConfig, isStatic = false): KindSettings {
  const attributes = Object.fromEntries(config.attributes)
  return { ...config, attributes, mapping: isStatic ? {} : undefined }
}

function loss(text: string): Risk {
  return { option: 'allowDataLoss', text }
}

/** Returns the risks of deleting a topic from these broker groups; none if it is empty there. */
export async function deletionRisks(
  { admin }: Planning,
  topic: string,
  hosts: readonly GroupState[]
): Promise<Risk[]> {
  const risks: Risk[] = []
  for (const host of hosts) {
    const count = await host.messages(topic)
    if (count > 0) risks.push(loss(`deletes ${countText(count, 'message')} in ${host.name}`))
  }
  if (risks.length > 0) return risks
  const delayed = await admin.jobs.delayed(topic, { limit: 1 }).catch(nullOnClientError)
  const jobs = await admin.jobs.repeating(topic).catch(nullOnClientError)
  if (delayed?.length || jobs?.length) return [loss('deletes delayed messages or recurring jobs')]
  return delayed === null || jobs === null ? [loss('may delete delayed messages')] : []
}

/** Checks the change of a topic that exists in this broker group. */
export async function checkTopicChange(
  planning: Planning,
  group: GroupState,
  present: TopicConfig,
  desired: TopicConfig
): Promise<{ problems: string[]; risks: Risk[] }> {
  const isStatic = (await group.topics()).mappings.has(present.topicName)
  const [before, after] = [kindSettingsOf(present, isStatic), kindSettingsOf(desired, isStatic)]
  const count = await group.messages(present.topicName)
  const isFewer =
    desired.readQueueNums < present.readQueueNums || desired.writeQueueNums < present.writeQueueNums
  const isResized = desired.writeQueueNums !== present.writeQueueNums
  const sizeProblem =
    isFewer || isResized ? featureProblem(after, isFewer ? 'fewerQueues' : 'moreQueues') : null
  const problems = [
    count > 0 ? sizeProblem : null,
    await jobsProblem(planning, before, after, sizeProblem),
    keylessProblem(before, after),
    count > 0 && topicKindOf(before) === 'lite' && topicKindOf(after) !== 'lite'
      ? 'it has lite topics, so it must keep type: LITE'
      : null
  ].filter(problem => problem !== null)
  if (count === 0) return { problems, risks: [] }
  const risks = await lossRisks(group, present, desired, count)
  // Order by key does not depend on the queue of a message.
  if (isResized && keepsOrder(before) && topicKindOf(before) !== 'byKey') {
    const text = `moves its keys to other queues in ${group.name}, where new messages may overtake the old ones`
    risks.push({ option: 'moveKeys', text })
  }
  if (keepsOrder(before) && !keepsOrder(after))
    risks.push({ option: 'moveKeys', text: `ends the order of its keys in ${group.name}` })
  return { problems, risks }
}

async function lossRisks(
  group: GroupState,
  present: TopicConfig,
  desired: TopicConfig,
  count: number
): Promise<Risk[]> {
  const risks: Risk[] = []
  const stored = `${countText(count, 'message')} in ${group.name}`
  if ((present.perm & ~desired.perm & TopicPerm.read) !== 0) risks.push(loss(`hides its ${stored}`))
  if (desired.readQueueNums < present.readQueueNums) {
    const hidden = await group.messages(present.topicName, desired.readQueueNums)
    if (hidden > 0) risks.push(loss(`removes queues with ${hidden} of its ${stored}`))
  }
  const [before = 0, after = 0] = [present, desired].map(
    config => timeToLiveMs(kindSettingsOf(config)) / HOUR_MS
  )
  if (before === after) return risks
  // An unknown retention counts as the shortest.
  const hours = after > 0 ? after : Number((await group.config()).get('fileReservedTime') ?? 0)
  // Any new time to live is a risk, because it also applies to unconsumed messages.
  if (before === 0 || hours < before)
    risks.push(loss(`lets its ${stored} expire at the age of ${hours} h`))
  return risks
}

/** A recurring job keeps the queue of its key, and not all kinds of topics can have one. */
async function jobsProblem(
  { admin }: Planning,
  before: KindSettings,
  after: KindSettings,
  sizeProblem: string | null
): Promise<string | null> {
  const isNewKind = topicKindOf(before) !== topicKindOf(after)
  const problem = sizeProblem ?? (isNewKind ? featureProblem(after, 'recurringJob') : null)
  if (problem === null) return null
  const jobs = await admin.jobs.repeating(before.topicName).catch(nullOnClientError)
  return jobs?.length ? `remove its recurring jobs first. ${problem}` : null
}

function keylessProblem(before: KindSettings, after: KindSettings): string | null {
  const staysByKey = isOrderedByKey(before.attributes) && isOrderedByKey(after.attributes)
  const changes = ordersKeylessByQueue(before.attributes) !== ordersKeylessByQueue(after.attributes)
  return staysByKey && changes
    ? 'keylessOrder cannot change with orderBy: KEY. Apply orderBy: QUEUE first, then set both'
    : null
}
