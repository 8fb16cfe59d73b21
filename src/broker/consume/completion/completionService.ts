import { KeyedMutex, pause } from '../../../platform/index.ts'
import {
  decodeStoredMessage,
  featureProblem,
  MessageProperty,
  offsetIdOf,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  response,
  responseTo,
  retryTopic,
  SENT_BY,
  SENT_FOR,
  type StoredMessage
} from '../../../protocol/index.ts'
import { storeOnce } from '../../core/due/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { Caller, Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { meterCommand, quotaResponse } from '../../core/quotas/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { findMarker, markerName, markerRecord } from '../../produce/jobs/markers.ts'
import type { SendPath } from '../../produce/send/index.ts'
import type { ConsumeContext } from '../context.ts'
import { CompletedMarks } from './completedMarks.ts'
import { NextMessages } from './nextMessages.ts'

const MS_PER_HOUR = 3_600_000

/**
 * COMPLETE_MESSAGE: one step of a chain of jobs, exactly once. One entry contains
 *
 *   a marker record     by group and message id. Whoever completes the message again, from any
 *                       copy of it, finds the marker and stores nothing.
 *   the next messages
 *   a mark              by log position, which hides this copy from the group.
 */
export class CompletionService implements Feature<ConsumeContext> {
  readonly #broker: ConsumeContext
  readonly #path: SendPath
  readonly #marks: CompletedMarks
  /** By marker name. It is held until the outcome of the entry is known. */
  readonly #mutex = new KeyedMutex()

  constructor(broker: ConsumeContext, path: SendPath) {
    this.#broker = broker
    this.#path = path
    this.#marks = new CompletedMarks(broker)
  }

  lead(term: LeaderTerm): void {
    this.#marks.lead(term)
  }

  handlers(): Handlers<ConsumeContext> {
    return {
      COMPLETE_MESSAGE: (request, caller) => this.#handle(request, caller)
    }
  }

  async #handle(request: RequestOf<'COMPLETE_MESSAGE'>, caller: Caller): Promise<RemotingCommand> {
    const { topics, groups } = this.#broker
    const { consumerGroup: group, topic, attemptId } = request.header
    if (!/^\w{8,64}$/.test(attemptId))
      return illegal('attemptId must have 8 to 64 letters or digits')
    const problem = featureProblem(topics.find(topic) ?? { topicName: topic }, 'completion')
    if (problem !== null) return illegal(problem)
    if (groups.find(group) === undefined)
      return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
    const message = await this.#messageAt(request.header.offset, topic, group)
    const { messageId } = request.header
    const ownId = message?.properties.get(MessageProperty.UNIQ_KEY)
    if (message === null || (ownId ?? offsetIdOf(message)) !== messageId)
      return illegal(`the message ${messageId} of ${topic} is no longer stored`)
    const { properties } = message
    const id = ownId ?? properties.get(MessageProperty.ORIGIN_MESSAGE_ID) ?? messageId
    // Producers choose their ids, and one account must not suppress the steps of another.
    const identity = JSON.stringify([
      group,
      properties.get(SENT_BY) ?? '',
      properties.get(SENT_FOR) ?? '',
      id
    ])
    const name = markerName('completed', topic, identity)
    const step = { name, topic, group, attemptId, message }
    return await this.#mutex.run(name, () => this.#complete(step, request, caller))
  }

  /** Resolves to null unless the group can have received a message of the topic from there. */
  async #messageAt(position: number, topic: string, group: string): Promise<StoredMessage | null> {
    const bytes = await this.#broker.store.lookups.messageAtOrThrow(position)
    const message = bytes === null ? null : decodeStoredMessage(bytes)
    const sources = [topic, retryTopic(group), ...retryTopicsOfPop(topic, group, this.#broker)]
    return message !== null && sources.includes(message.topic) ? message : null
  }

  async #complete(
    { name, topic, group, attemptId, message }: Step,
    request: RequestOf<'COMPLETE_MESSAGE'>,
    caller: Caller
  ): Promise<RemotingCommand> {
    const broker = this.#broker
    const { store, term, config } = broker
    const { responses } = this.#path
    term.throwIfEnded()
    // Another copy of the message may have been completed before this one was stored.
    const earlierMs = config.values.deduplicationReservedTime * MS_PER_HOUR
    const sentMs = Math.min(message.storeTimestamp, message.bornTimestamp)
    const sinceMs = Math.max(0, sentMs - earlierMs)
    // Steps of recent messages must not depend on the object store.
    const first = await findMarker(store, name, sinceMs, sentMs <= store.lookups.offloadedMs)
    if (first !== null) return responseOf(decodeStoredMessage(first).body.toString())
    const overQuota = meterCommand(caller.account, name.length + attemptId.length, broker)
    if (overQuota !== null) return quotaResponse(overQuota)
    const next = new NextMessages(this.#path, broker, request, caller)
    const inputs = await next.inputs()
    if ('remark' in inputs) return responses.rejection(inputs, request.version)
    const mark = this.#marks.markOf(message, topic, group)
    if (mark === null) return responses.rejected('busy', request.version)
    const result = [attemptId, ...next.ids].join(' ')
    const marker = { ...markerRecord(name, broker.storeHost), body: Buffer.from(result) }
    const stored = storeOnce(broker, term, [marker, ...inputs], {
      commands: [mark],
      isSet: async () => (await findMarker(store, name, sinceMs).catch(() => null)) !== null
    })
    if (stored === 'notLeader') throw term.notLeader()
    if (stored === 'tooLarge') return illegal('the messages are too large for one log entry')
    if (typeof stored === 'string') return responses.rejected(stored, request.version)
    const delayMs = next.sent(inputs)
    if (!(await stored)) return responses.failed('notStarted')
    if (delayMs > 0) await pause(broker.platform.clock, delayMs)
    return responseOf(result)
  }
}

interface Step {
  /** Name of its marker. */
  readonly name: string
  readonly topic: string
  readonly group: string
  readonly attemptId: string
  readonly message: StoredMessage
}

/** `result` is the body of a marker: the attempt's id, then those of its messages. */
function responseOf(result: string): RemotingCommand {
  const [attemptId = '', ...ids] = result.split(' ')
  return responseTo(RequestCode.COMPLETE_MESSAGE, { attemptId, messageIds: ids.join(' ') })
}

function illegal(remark: string): RemotingCommand {
  return response(ResponseCode.MESSAGE_ILLEGAL, remark)
}
