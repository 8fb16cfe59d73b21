/** Actions that retry, skip, abort, resend or cancel a single message. */
import { isUtf8 } from 'node:buffer'
import { z } from 'zod'
import { jobCommands, remedyCommands, trackMessage } from '../../admin/index.ts'
import { tryParseJson } from '../../protocol/index.ts'
import { type Action, action, commandLine, labelled, nameField, type Scope } from '../action.ts'
import { TextError } from '../errors.ts'
import type { ClusterSource } from '../source.ts'
import { messagePath } from '../views/html.ts'
import { type GroupState, type GroupStates, groupStatesOf } from './groupStates.ts'
import { messageById, messageName } from './message.ts'

/** Largest body that is offered for a correction, bytes. */
const EDITED_BYTES_MAX = 1_048_576
/** The broker's limit for the reason of an abort, characters. */
const REASON_LENGTH_MAX = 500

const fields = z.object({ id: nameField('Message'), group: nameField('Group') })
type MessageFields = z.output<typeof fields>

type MessageStates = GroupStates & { readonly uniqueId: string; readonly name: string }

/** Resolves to a message's names and states. */
export async function loadMessageStates(source: ClusterSource, id: string): Promise<MessageStates> {
  const message = await messageById(source, id)
  const states = await groupStatesOf(source, message)
  return { ...states, uniqueId: message.messageId, name: messageName(message) }
}

const runs = ({ state }: GroupState): boolean => state === 'running' || state === 'inFlight'

/** Rejects if the action does not apply to the group's state. */
async function requireActionable(
  source: ClusterSource,
  { id, group }: MessageFields,
  remedy: GroupState['remedies'][number] | 'abort'
): Promise<MessageStates & { groupState: GroupState }> {
  const all = await loadMessageStates(source, id)
  const groupState = all.groups.find(({ name }) => name === group)
  if (groupState && (remedy === 'abort' ? runs(groupState) : groupState.remedies.includes(remedy)))
    return { ...all, groupState }
  throw new TextError('The state of the message for {0} has changed. Check it again.', [group])
}

async function messageOptions(source: ClusterSource, { id, group }: MessageFields) {
  const { topic, uniqueId } = await loadMessageStates(source, id)
  return { topic, group, msgId: uniqueId }
}

/**
 * Rejects if several messages with the id are in this state for the group or, if it is '', for any
 * group. The page shows one message, but the commands select by id.
 */
async function requireSingle(
  source: ClusterSource,
  { topic, group, msgId }: { topic: string; group: string; msgId: string },
  state: 'DELAYED' | 'IN_FLIGHT' = 'DELAYED'
): Promise<void> {
  const { copies } = await trackMessage(source.admin, { topic, group, uniqueKey: msgId })
  const selected = copies.filter(
    copy => copy.state === state && (group === '' || copy.group === group)
  )
  if (new Set(selected.map(({ id }) => id)).size > 1)
    throw new TextError(
      'Several pending messages have the id {0}, and this would end all of them. Use mqadmin if you intend that.',
      [msgId]
    )
}

/** Declares an action on a message. Its commands only repeat the effect, with the message's id. */
function messageAction<F extends z.ZodObject<{ id: z.ZodString }>>(
  input: Omit<Action<F>, 'next'>
): Action {
  return action({ ...input, summary: () => '', next: ({ id }) => messagePath(id) })
}

const retryMessage = messageAction({
  name: 'retryMessage',
  title: 'Retry now',
  fields,
  isComplete: true,
  effect: async (named, { source, translate }) => {
    const { groupState, topic, name } = await requireActionable(source, named, 'retry')
    return [
      translate('{0} receives the message {1} of {2} now.', named.group, name, topic),
      ...inProgressWarning(groupState, translate)
    ]
  },
  commands: async (named, source) => [
    commandLine(remedyCommands.retryMessage, await messageOptions(source, named))
  ]
})

const skipMessage = messageAction({
  name: 'skipMessage',
  title: 'Skip message',
  fields,
  isComplete: true,
  isDangerous: true,
  effect: async (named, { source, translate }) => {
    const { groupState, topic, name } = await requireActionable(source, named, 'skip')
    // Only a waiting retry can be resent as it is.
    const text = groupState.remedies.includes('resend')
      ? '{0} does not retry the message {1} of {2}. Its page can resend it until it expires.'
      : 'The message {1} of {2} becomes a dead letter of {0}, which continues without it.'
    return [translate(text, named.group, name, topic), ...inProgressWarning(groupState, translate)]
  },
  commands: async (named, source) => {
    const options = await messageOptions(source, named)
    await requireSingle(source, options)
    return [commandLine(remedyCommands.skipMessage, options)]
  }
})

const abortMessage = messageAction({
  name: 'abortMessage',
  title: 'Abort job',
  fields: fields.extend({
    reason: labelled(z.string().trim().max(REASON_LENGTH_MAX), 'Reason').optional()
  }),
  isDangerous: true,
  effect: async (named, { source, translate }) => {
    const { topic, name } = await requireActionable(source, named, 'abort')
    const text = 'The message {1} of {2} becomes a dead letter of {0}, which continues without it.'
    return [
      translate('The handler is signalled to stop. What it has already done is not undone.'),
      translate(text, named.group, name, topic)
    ]
  },
  commands: async ({ reason, ...named }, source) => {
    const options = await messageOptions(source, named)
    await requireSingle(source, options, 'IN_FLIGHT')
    return [commandLine(remedyCommands.abortMessage, { ...options, reason })]
  }
})

function inProgressWarning(groupState: GroupState, translate: Scope['translate']): string[] {
  return runs(groupState) ? [translate('A consumer may still be working on it.')] : []
}

async function resendEffect(named: MessageFields, { source, translate }: Scope): Promise<string[]> {
  const { groupState, topic, name } = await requireActionable(source, named, 'resend')
  return [
    translate(
      '{0} receives the message {1} of {2} again, with a fresh retry count, after later messages of its queue or key. Other groups do not.',
      named.group,
      name,
      topic
    ),
    ...(groupState.remedies.includes('retry') ? [translate('The pending retry is dropped.')] : [])
  ]
}

const resendMessage = messageAction({
  name: 'resendMessage',
  title: 'Resend',
  fields,
  isComplete: true,
  effect: resendEffect,
  commands: async (named, source) => [
    commandLine(remedyCommands.resendMessage, await messageOptions(source, named))
  ]
})

/**
 * Returns the body that the group received last. Rejects if a form could not preserve its bytes.
 */
async function bodyOf(source: ClusterSource, named: MessageFields): Promise<string> {
  const { groupState } = await requireActionable(source, named, 'resend')
  const { body, undecoded } = await messageById(source, groupState.copyId)
  const text = body.toString('utf8')
  if (
    undecoded !== null ||
    body.length > EDITED_BYTES_MAX ||
    !isUtf8(body) ||
    /[^\P{Cc}\t\n\r]/u.test(text)
  )
    throw new TextError('Only text of up to 1 MiB can be corrected here.')
  return text
}

const correctMessage = messageAction({
  name: 'correctMessage',
  title: 'Correct and resend',
  fields: fields.extend({
    body: labelled(z.string().min(1), 'Body').meta({ input: 'textarea' })
  }),
  present: async (source, { of }) => ({
    body: await bodyOf(source, { id: of('id'), group: of('group') })
  }),
  effect: async ({ body, ...named }, scope) => {
    const isBroken =
      tryParseJson(await bodyOf(scope.source, named)) !== undefined &&
      tryParseJson(body) === undefined
    return [
      ...(isBroken
        ? [scope.translate('Careful: the old body is JSON, and the new one is not.')]
        : []),
      ...(await resendEffect(named, scope)),
      scope.translate('It keeps its id, keys and properties, and gets the new body.')
    ]
  },
  commands: async ({ body, ...named }, source) => {
    // Browsers end each line of a form with CR LF.
    const hadReturns = (await bodyOf(source, named)).includes('\r')
    const text = hadReturns ? body : body.replaceAll('\r\n', '\n')
    const options = await messageOptions(source, named)
    return [commandLine(remedyCommands.resendMessage, { ...options, body: text })]
  }
})

/** Rejects unless the message is delayed. */
async function requireDelayed(source: ClusterSource, id: string): Promise<MessageStates> {
  const all = await loadMessageStates(source, id)
  if (all.groups.some(({ state }) => state === 'delayed')) return all
  throw new TextError('The message is no longer delayed.')
}

const deliverMessageNow = messageAction({
  name: 'deliverMessageNow',
  title: 'Deliver now',
  fields: fields.pick({ id: true }),
  isComplete: true,
  effect: async ({ id }, { source, translate }) => {
    const { topic, name } = await requireDelayed(source, id)
    return [
      translate(
        'All groups receive the message {0} of {1} now, and not again when it was due.',
        name,
        topic
      )
    ]
  },
  commands: async ({ id }, source) => {
    const { topic, uniqueId } = await loadMessageStates(source, id)
    return [commandLine(jobCommands.deliverMessageNow, { topic, msgId: uniqueId })]
  }
})

const cancelMessage = messageAction({
  name: 'cancelMessage',
  title: 'Cancel message',
  fields: fields.pick({ id: true }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ id }, { source, translate }) => {
    const { topic, name } = await requireDelayed(source, id)
    return [translate('No group receives the message {0} of {1}.', name, topic)]
  },
  commands: async ({ id }, source) => {
    const { topic, uniqueId } = await loadMessageStates(source, id)
    await requireSingle(source, { topic, group: '', msgId: uniqueId })
    return [commandLine(jobCommands.cancelMessage, { topic, msgId: uniqueId })]
  }
})

export const REMEDY_ACTIONS: readonly Action[] = [
  retryMessage,
  skipMessage,
  abortMessage,
  resendMessage,
  correctMessage,
  deliverMessageNow,
  cancelMessage
]
