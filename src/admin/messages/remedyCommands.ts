/** Commands that retry, skip, abort or resend one message for one group, in any mode. */
import type { Admin } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { currentCopy, type LocatedCopy, poppedTopicOf } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { required, value, verbatim } from '../cli/options.ts'
import { availableActions, type TrackQuery, trackMessage } from './clusterTrack.ts'
import { commitResolved } from './resolvedLetters.ts'

const SKIP_REASON = 'skipped by an operator'

const OPTIONS = {
  topic: required('t', 'topic that the message was sent to'),
  group: required('g', 'consumer group'),
  msgId: required('i', 'id that the producer received')
}

type OperatorAction = ReturnType<typeof availableActions>[number]

type MessageRef = Extract<TrackQuery, { topic: string }>

export const retryMessage = command({
  name: 'retryMessage',
  description: 'Deliver a message that waits for its next retry now',
  example: '-t Orders -g billing -i 0A000015126718B4AAC27A3F5E010000',
  options: OPTIONS,
  routedBy: ({ topic }) => topic,
  async *run({ admin }, { topic, group, msgId: uniqueKey }) {
    if (!(await admin.jobs.retryNow(topic, group, uniqueKey))) {
      const copy = await nonDelayedCopy(admin, { topic, group, uniqueKey }, 'retry')
      if (copy.key === '') await admin.tracking.release(copy.address, copy)
      else await changeKey(admin, copy, 'RETRY')
    }
    yield { topic, group, messageId: uniqueKey }
  },
  text: ({ messageId, group }) => `Message ${messageId} is delivered now to ${group}\n`
})

export const skipMessage = command({
  name: 'skipMessage',
  description: 'Drop the pending retry of a message, or dead-letter a stuck message',
  example: '-t Orders -g billing -i 0A000015126718B4AAC27A3F5E010000',
  options: OPTIONS,
  routedBy: ({ topic }) => topic,
  async *run({ admin }, { topic, group, msgId: uniqueKey }) {
    const named = { topic, group, uniqueKey }
    const isDeadLetter = !(await admin.jobs.skipRetry(topic, group, uniqueKey))
    if (isDeadLetter) {
      const copy = await nonDelayedCopy(admin, named, 'skip')
      if (copy.key === '') await deadLetterAndSkip(admin, copy, named)
      else await changeKey(admin, copy, 'SKIP')
    }
    yield { topic, group, messageId: uniqueKey, isDeadLetter }
  },
  text: ({ messageId, group, isDeadLetter }) =>
    `Message ${messageId} is ${isDeadLetter ? `a dead letter of ${group} now` : `not delivered again to ${group}`}\n`
})

export const abortMessage = command({
  name: 'abortMessage',
  description: 'Interrupt the handler that runs a message, and dead-letter the message',
  example: '-t Orders -g billing -i 0A000015126718B4AAC27A3F5E010000 -r hanging',
  options: { ...OPTIONS, reason: value('r', 'reason to record with the dead letter') },
  routedBy: ({ topic }) => topic,
  async *run({ admin }, { topic, group, msgId, reason }) {
    if (!(await admin.jobs.abort(topic, group, msgId, { reason: reason ?? '' })))
      throw new CommandError(`no handler of ${group} runs the message ${msgId}`)
    yield { topic, group, messageId: msgId }
  },
  text: ({ messageId, group }) => `Message ${messageId} is aborted in ${group}\n`
})

export const resendMessage = command({
  name: 'resendMessage',
  description: 'Deliver a dead letter, or a message that waits for a retry, with all retries',
  example: '-t Orders -g billing -i 0A000015126718B4AAC27A3F5E010000',
  options: { ...OPTIONS, body: verbatim('p', 'corrected body (default: its own)') },
  async *run(context, { topic, group, msgId: uniqueKey, body }) {
    const { admin } = context
    const copy = await actionableCopy(admin, { topic, group, uniqueKey }, 'resend')
    const message = await admin.messages.byOffsetId(copy.id)
    // Skip first. Done after the resend, it could also drop a retry of the new copy.
    if (copy.state === 'DELAYED')
      assertChanged(await admin.jobs.skipRetry(topic, group, uniqueKey, copy.id))
    try {
      const corrected = body ? Buffer.from(body) : null
      await admin.tracking.resend(copy.address, group, { ...message, topic }, corrected)
    } catch (error) {
      if (copy.state !== 'DELAYED') throw error
      const text = `its retry is dropped, so resend it again: ${reasonOf(error)}`
      throw new CommandError(text, { cause: error })
    }
    if (copy.state === 'DEAD') await commitResolved(context, group, copy)
    yield { topic, group, messageId: uniqueKey }
  },
  text: ({ messageId, group }) => `Message ${messageId} is resent to ${group}\n`
})

/** Returns the group's current copy. Rejects if the action does not apply to its state. */
async function actionableCopy(
  admin: Admin,
  named: MessageRef,
  remedy: OperatorAction
): Promise<LocatedCopy> {
  const { topic, group, uniqueKey } = named
  const copy = currentCopy(await trackMessage(admin, named), group)
  if (copy !== undefined && availableActions(copy).includes(remedy)) return copy
  const state = copy === undefined ? `not in ${topic}` : copy.state
  throw new CommandError(
    `the message ${uniqueKey} has no pending retry for ${group}: it is ${state}`
  )
}

/**
 * Like `actionableCopy`, for use after the brokers found no pending retry. Rejects if one is
 * pending now.
 */
async function nonDelayedCopy(
  admin: Admin,
  named: MessageRef,
  remedy: OperatorAction
): Promise<LocatedCopy> {
  const copy = await actionableCopy(admin, named, remedy)
  assertChanged(copy.state !== 'DELAYED')
  return copy
}

function assertChanged(isChanged: boolean): void {
  if (!isChanged) throw new CommandError('the state of the message has changed: check it again')
}

async function changeKey(admin: Admin, copy: LocatedCopy, action: 'RETRY' | 'SKIP'): Promise<void> {
  const { address, group, key } = copy
  // A resent dead letter is stored in the group's retry topic.
  const topic = poppedTopicOf(copy.topic, group)
  assertChanged(await admin.offsets.changeKey(address, { group, topic, key, action }))
}

/** Stores the dead letter first, so a failure in between leaves two copies rather than none. */
async function deadLetterAndSkip(
  admin: Admin,
  copy: LocatedCopy,
  named: MessageRef
): Promise<void> {
  const { address, group, topic, queueId, queueOffset } = copy
  if (copy.handle === '') assertChanged(await isPendingAtConsumer(admin, copy))
  await admin.tracking.deadLetter(address, copy, SKIP_REASON)
  const { copies } = await trackMessage(admin, named)
  if (copies.findLast(each => each.group === group)?.state !== 'DEAD')
    throw new CommandError(`${group} keeps no dead letters: give it a retry queue`)
  if (copy.handle !== '') return await admin.tracking.acknowledge(address, copy)
  const offset = queueOffset + 1
  await admin.offsets.reset(address, { topic, group, timestamp: 0, isForce: true, queueId, offset })
}

/**
 * Queries the consumer of an ordered queue, because the broker's offset lags seconds behind the
 * consumer's.
 */
async function isPendingAtConsumer(admin: Admin, copy: LocatedCopy): Promise<boolean> {
  const { address, topic, group, clientId, brokerName, queueId } = copy
  // Consumers behind a proxy do not respond.
  const status = await admin.offsets.consumerStatus(address, topic, group).catch(() => null)
  const own = status
    ?.get(clientId)
    ?.find(([queue]) => queue.brokerName === brokerName && queue.queueId === queueId)
  return own === undefined || own[1] <= copy.queueOffset
}
