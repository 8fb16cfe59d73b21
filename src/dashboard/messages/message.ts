import { z } from 'zod'
import { ClientError, type ReceivedMessage } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  hostText,
  MessageProperty,
  parseOffsetMessageId,
  ResponseCode,
  SystemTopic
} from '../../protocol/index.ts'
import { NotFoundError } from '../errors.ts'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { traceRow, tracesOf } from '../traces/traces.ts'
import { BODY_FORMS, isCut, shownBody } from './bodies.ts'
import { eventRow } from './events.ts'
import { type GroupState, groupStateRow, groupStatesOf, sentRow } from './groupStates.ts'

/** Maximum number of corrected bodies on a page. */
const CORRECTIONS_MAX = 10

const correctionRow = z.object({
  group: z.string(),
  id: z.string(),
  text: z.string(),
  isCut: z.boolean()
})

export const messageResponse = z.object({
  id: z.string(),
  uniqueId: z.string().describe('id that the producer received'),
  topic: z.string().describe('topic that it was sent to'),
  queue: z.object({ topic: z.string(), brokerName: z.string(), queueId: z.int() }),
  offset: z.int(),
  properties: z.array(z.tuple([z.string(), z.string()])),
  bytes: z.int(),
  form: z.enum(BODY_FORMS).describe('form of `text`'),
  text: z.string().describe('the first 64 KiB of the body'),
  isCut: z.boolean().describe('whether the body is longer; /messages/{id}/body has all of it'),
  undecoded: z
    .string()
    .describe("reason why the topic's schema does not fit; empty if it does, or there is none"),
  bornMs: z.number(),
  bornHost: z.string(),
  storeMs: z.number(),
  storeHost: z.string(),
  retries: z.int(),
  groups: z.array(groupStateRow).describe("state for the topic's groups, the stuck ones first"),
  corrections: z.array(correctionRow).describe('bodies that groups received instead of `text`'),
  moreGroups: z.int().describe('groups that are left out'),
  isComplete: z.boolean().describe('whether all retries and dead letters were searched'),
  events: z.array(eventRow).describe('what brokers have stored of it, oldest first'),
  sent: z.array(sentRow).describe('messages that groups sent by completing it'),
  moreSent: z.int().describe('further such messages'),
  nowMs: z.number(),
  traces: z.array(traceRow),
  untraced: z.string().describe('reason why no traces were searched; empty if they were')
})
export type Message = z.output<typeof messageResponse>

/** Finds a message by the broker's id. Rejects with NotFoundError if there is none. */
export async function loadMessage(source: ClusterSource, query: PageQuery): Promise<Message> {
  const message = await messageById(source, query.of('id'))
  const traced = await tracesOf(source, SystemTopic.TRACE, message.messageId).then(
    traces => ({ traces, untraced: '' }),
    (error: unknown) => ({ traces: [], untraced: reasonOf(error).split('\n')[0]! })
  )
  const { bytes, problem } = source.schemas.reader().read(message)
  const form = query.of('as')
  const isRaw = form === 'text' || form === 'hex'
  const { brokerName, ...states } = await groupStatesOf(source, message)
  return {
    id: message.offsetMessageId,
    uniqueId: message.messageId,
    queue: { ...message.queue, brokerName },
    offset: message.queueOffset,
    properties: [...message.properties],
    bytes: message.body.length,
    ...shownBody(isRaw ? message.body : bytes, form),
    isCut: isCut(isRaw ? message.body : bytes),
    undecoded: problem,
    bornMs: message.bornTimestamp,
    bornHost: message.bornHost,
    storeMs: message.storeTimestamp,
    storeHost: message.storeHost,
    retries: message.reconsumeTimes,
    ...states,
    corrections: await correctionsOf(source, message, states.groups),
    nowMs: source.clock.wallMs(),
    ...traced
  }
}

async function correctionsOf(
  source: ClusterSource,
  shown: ReceivedMessage,
  groups: readonly GroupState[]
): Promise<Message['corrections']> {
  const corrections: Message['corrections'] = []
  const corrected = groups.filter(({ isCorrected }) => isCorrected).slice(0, CORRECTIONS_MAX)
  // Sequentially, because bodies may be large.
  for (const { name: group, copyId: id } of corrected) {
    const { body } = await messageById(source, id)
    if (!body.equals(shown.body))
      corrections.push({ group, id, text: shownBody(body, '').text, isCut: isCut(body) })
  }
  return corrections
}

/** Returns the name by which people know a message: its keys, else its id. */
export function messageName({ keys, properties, messageId }: ReceivedMessage): string {
  return keys.join(' ') || properties.get(MessageProperty.SHARDING_KEY) || messageId
}

/** Like `messageOrNull`, but rejects with NotFoundError if there is no such message. */
export async function messageById(source: ClusterSource, id: string): Promise<ReceivedMessage> {
  const message = await messageOrNull(source, id)
  if (message === null) throw new NotFoundError('No message {0}', [id])
  return message
}

/** Queries registered brokers only, because an id could point to any server in the network. */
export async function messageOrNull(
  source: ClusterSource,
  id: string
): Promise<ReceivedMessage | null> {
  const { messages } = source.admin
  const host = parseOffsetMessageId(id)?.host
  const addresses = await source.members()
  if (host === undefined) return null
  if (!addresses.includes(hostText(host))) return await messages.atRegisteredBrokers(id)
  try {
    return await messages.byOffsetId(id)
  } catch (error) {
    // The message may still exist if the broker does not respond or cannot read its bucket.
    if (!(error instanceof ClientError && error.code === 'REFUSED')) throw error
    const hasFailed = error.responseCode === ResponseCode.SYSTEM_ERROR
    if (hasFailed && !error.message.includes('can not find message')) throw error
    return null
  }
}
