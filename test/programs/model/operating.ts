/** Commands of consumers and operators. */
import fc from 'fast-check'
import { Admin, type SendResult } from '../../../src/client/index.ts'
import { CLUSTER, NAME_SERVER, SEGMENT_BYTES } from './cluster.ts'
import { check, command, groupAt, index, pick, topicAt } from './command.ts'
import type { Environment } from './environment.ts'
import { JOB_TOPICS, type JobTopic, TROUBLES } from './handlers.ts'
import { allowRepeats, type Group, type Message, precedes, type Topic } from './model.ts'

const FILLER = 'filler'
/** Deduplication keys retain the log for two minutes, ms. */
const HOLD_MS = 132_000
const TRIM_MS_MAX = 30_000
/** Running consumers learn of a reset within this time, ms. */
const RESET_MS = 200

export const wait = command(
  3,
  { ms: fc.constantFrom<number>(5, 50, 1_000, 4_000) },
  (environment, { ms }) => environment.pause(ms)
)

export const settle = command(1, {}, environment => environment.settle())

export const toggleConsumer = command(4, { group: index }, (environment, args) => {
  const group = groupAt(environment, args.group)
  return group.startedMs === null
    ? environment.startConsumer(group)
    : environment.stopConsumer(group)
})

/** Restarts the leader while the following commands run. */
export const restart = command(
  1,
  { how: fc.constantFrom('kill', 'stop', 'recreate'), afterMs: fc.nat(30) },
  (environment, { how, afterMs }) => environment.beginRestart(how, afterMs)
)

export const killConsumers = command(
  1,
  { afterMs: fc.nat(10) },
  async (environment, { afterMs }) => {
    await environment.pause(afterMs)
    await environment.killConsumers()
  }
)

/** Starts jobs whose handlers take long, hang or crash, while the following commands run. */
export const troubledJobs = command(
  1,
  {
    topic: fc.constantFrom(...(Object.keys(JOB_TOPICS) as JobTopic[])),
    troubles: fc.array(fc.constantFrom(...TROUBLES), { minLength: 1, maxLength: 3 })
  },
  async (environment, { topic, troubles }) => {
    await environment.settle()
    await environment.handlers.begin(topic, troubles)
  }
)

/** Compares a group's dead letters with the model, and resends them. */
export const resend = command(2, { group: index }, async (environment, args) => {
  await environment.settle()
  await resendDeadLetters(environment, groupAt(environment, args.group))
})

export async function resendDeadLetters(environment: Environment, group: Group): Promise<void> {
  const { topic } = group
  const found = []
  for await (const deadLetter of environment.mq.deadLetters(topic.name, group.name))
    found.push(deadLetter)
  const names = found.map(({ value }) => String(value))
  for (const name of new Set([...names, ...group.deadLetters.keys()])) {
    const { min, max } = group.deadLetters.get(name) ?? { min: 0, max: 0 }
    const count = names.filter(each => each === name).length
    check(count >= min && count <= max, `${group.name} has ${count} dead letters of ${name}`)
    // A repeated delivery may still end in the dead letter queue.
    group.deadLetters.set(name, { min: 0, max: Number.isFinite(max) ? 0 : max })
  }
  for (const [at, deadLetter] of found.entries()) {
    const message = topic.messages.get(names[at]!)!
    const { delivery, mayRepeat } = group.expected.get(message)!
    // The model has one expectation per message, so it resends only those that are done.
    if (message.state === 'void' || delivery !== 'forbidden' || mayRepeat) {
      await deadLetter.discard()
      continue
    }
    group.expect(message, 'required', false).isResent = true
    environment.count('resent dead letters')
    await deadLetter.resend()
  }
}

/** Resets a group to a time at which the cluster was settled. */
export const reset = command(2, { group: index, time: index }, async (environment, args) => {
  await environment.settle()
  const { name, topic } = groupAt(environment, args.group)
  const timeMs = pick(environment.settledMs, args.time)
  moveGroup(environment, groupAt(environment, args.group), timeMs)
  const output = await environment.mqadmin(
    'resetOffsetByTime',
    '-g',
    name,
    '-t',
    topic.name,
    '-s',
    timeMs
  )
  environment.cluster.log.add('RESULT', 'reset', output.replaceAll(/\s+/g, ' '))
  await environment.pause(RESET_MS)
})

export const skip = command(1, { group: index }, async (environment, args) => {
  await environment.settle()
  const group = groupAt(environment, args.group)
  moveGroup(environment, group, environment.nowMs)
  await environment.mqadmin('skipAccumulatedMessage', '-g', group.name, '-t', group.topic.name)
  await environment.pause(RESET_MS)
})

function moveGroup(environment: Environment, group: Group, timeMs: number): void {
  for (const message of group.topic.queued(environment.nowMs)) {
    const { delivery, attempt, isResent, mayRepeat, mayBeReturned } = group.expected.get(message)!
    // Retries and resent messages may wait outside the topic, where a reset does not affect them.
    const mayWait =
      mayRepeat || (delivery !== 'forbidden' && (attempt > 1 || isResent || mayBeReturned))
    // In a lite topic, the resent copy is a later message of the topic itself.
    const isCopyInTopic = isResent && group.topic.kind === 'lite'
    if (message.fromMs >= timeMs) {
      const isKept = !message.mayBeGone || isLatestValue(group.topic, message)
      const hasCopy = mayWait || isCopyInTopic || message.mayBeTwice
      group.expect(message, isKept ? 'required' : 'optional', hasCopy)
    } else if (isResent && !isCopyInTopic) continue
    else if (mayWait || isCopyInTopic) group.expect(message, 'optional', true)
    else if (delivery !== 'forbidden') group.forbid(message, 'skipped')
  }
}

function isLatestValue(topic: Topic, message: Message): boolean {
  if (topic.kind !== 'compacted') return false
  // One that is not due yet may replace it before it is read.
  return [...topic.messages.values()]
    .filter(other => other !== message && other.state !== 'void' && other.key === message.key)
    .every(other => precedes(other, message))
}

export const recreateTopic = command(1, { topic: index }, async (environment, args) => {
  await environment.settle()
  const topic = topicAt(environment, args.topic)
  await environment.mqadmin('deleteTopic', '-c', CLUSTER, '-t', topic.name)
  for (const message of topic.messages.values()) topic.remove(message, 'deleted with its topic')
  // An orderly consumer retries in place, so it may still hold a message that it has just failed.
  for (const group of topic.groups.filter(({ isOrderly }) => isOrderly))
    for (const expectation of group.expected.values())
      if (environment.nowMs - expectation.lastDeliveryMs < 1_500) allowRepeats(expectation)
  topic.jobs.clear()
  topic.deduplicated.clear()
  await environment.createTopic(topic)
})

export const addQueue = command(1, { topic: index }, async (environment, args) => {
  const topic = topicAt(environment, args.topic)
  if (topic.kind === 'compacted') return
  await environment.settle()
  topic.queues += 1
  topic.haveKeysMoved ||= environment.cluster.layout.hasTwoGroups === true
  await environment.updateTopic(topic.name, topic.queues)
})

/** Lets retention delete everything that has been written so far, unless it is owed. */
export const trim = command(1, {}, async environment => {
  if (environment.cluster.layout.hasDefaults) await environment.wrapDisks(environment.wraps + 1)
  else await deleteExpired(environment)
  // A relocation may still be followed by another deletion.
  await environment.settle()
  for (const topic of environment.topics) expire(environment, topic)
})

async function deleteExpired(environment: Environment): Promise<void> {
  await environment.settle()
  if (environment.counts.has('deduplication keys')) {
    const logMs = async () => (await environment.cluster.leader()).store.raft.timeMs()
    // A jump during a sync moves the leadership, and the next leader's log time lacks the jump.
    for (const endMs = (await logMs()) + HOLD_MS; (await logMs()) < endMs; )
      await environment.skipTime(HOLD_MS)
  }
  await environment.updateTopic(FILLER, 1)
  const { platform, credentials, layout } = environment.cluster
  const admin = new Admin({ nameServers: NAME_SERVER, platform, ...credentials })
  const firsts: SendResult[] = []
  for (const brokerName of layout.hasTwoGroups ? ['b', 'c'] : ['b']) {
    const queue = { topic: FILLER, brokerName, queueId: 0 }
    const fill = () => environment.mq.send(FILLER, 'x'.repeat(SEGMENT_BYTES / 3), { queue })
    firsts.push(await fill())
    for (let count = 0; count < 3; count++) await fill()
  }
  const isKept = async (): Promise<boolean> => {
    for (const { queue, queueOffset } of firsts)
      if ((await admin.messages.minOffset(queue)) <= queueOffset) return true
    return false
  }
  const deadlineMs = environment.nowMs + TRIM_MS_MAX
  for (let ms = 200; await isKept(); ms *= 1.5) {
    check(environment.nowMs < deadlineMs, 'retention does not delete the log')
    await environment.settle()
    await environment.mqadmin('deleteExpiredCommitLog', '-c', CLUSTER)
    await environment.pause(Math.min(ms, 10_000))
  }
  await admin.close()
}

function expire(environment: Environment, topic: Topic): void {
  const { hasDefaults } = environment.cluster.layout
  for (const message of topic.queued(environment.nowMs)) {
    // A compacted topic owes only its last values.
    if (hasDefaults && topic.kind !== 'compacted') {
      message.mayBeGone ||= !topic.groups.some(group => group.awaitsOriginal(message))
      continue
    }
    message.mayBeGone = true
    for (const group of topic.groups) {
      const { attempt, isResent } = group.expected.get(message)!
      if (attempt > 1 || isResent || !isLatestValue(topic, message)) group.excuse(message)
    }
  }
  // By default, dead letters outlive their segments.
  if (hasDefaults) return
  for (const group of topic.groups) for (const count of group.deadLetters.values()) count.min = 0
}
