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
  type StoredMessage
} from '../../../protocol/index.ts'
import { storeOnce } from '../../core/due/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { Caller, Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { meterCommand, quotaResponse } from '../../core/quotas/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { findMarker, markerRecord } from '../../produce/jobs/markers.ts'
import type { SendPath } from '../../produce/send/index.ts'
import type { ConsumeContext } from '../context.ts'
import { CompletedMarks } from './completedMarks.ts'
import { NextMessages } from './nextMessages.ts'
import { stepName } from './stepName.ts'

const MS_PER_HOUR = 3_600_000
/** The `flag` of a marker that has a second name with the digest of its message. */
const HAS_DIGEST = 1

/**
 * COMPLETE_MESSAGE: one step of a chain of jobs, exactly once. One entry contains
 *
 *   a marker record     by group, message id and digest. Whoever completes the message again, from
 *                       any copy of it, finds the marker and stores nothing.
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
    const { consumerGroup: group, topic, attemptId, digest = '' } = request.header
    if (!/^[\w-]{0,64}$/.test(digest)) return illegal('digest must have up to 64 letters or digits')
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
    const name = stepName(topic, group, id, properties)
    const step = { name, digest, topic, group, attemptId, message }
    return await this.#mutex.run(name + digest, () => this.#complete(step, request, caller))
  }

  /** Resolves to null unless the group can have received a message of the topic from there. */
  async #messageAt(position: number, topic: string, group: string): Promise<StoredMessage | null> {
    const bytes = await this.#broker.store.lookups.messageAtOrThrow(position)
    const message = bytes === null ? null : decodeStoredMessage(bytes)
    const sources = [topic, retryTopic(group), ...retryTopicsOfPop(topic, group, this.#broker)]
    return message !== null && sources.includes(message.topic) ? message : null
  }

  async #complete(
    step: Step,
    request: RequestOf<'COMPLETE_MESSAGE'>,
    caller: Caller
  ): Promise<RemotingCommand> {
    const { name, digest, topic, group, attemptId, message } = step
    const broker = this.#broker
    const { term } = broker
    const { responses } = this.#path
    term.throwIfEnded()
    const first = await this.#markerOf(step)
    if (first !== null) return responseOf(first.body.toString())
    const overQuota = meterCommand(caller.account, name.length + attemptId.length, broker)
    if (overQuota !== null) return quotaResponse(overQuota)
    const next = new NextMessages(this.#path, broker, request, caller)
    const inputs = await next.inputs()
    if ('remark' in inputs) return responses.rejection(inputs, request.version)
    const mark = this.#marks.markOf(message, topic, group)
    if (mark === null) return responses.rejected('busy', request.version)
    const result = [attemptId, ...next.ids].join(' ')
    const marker = markerRecord(digest === '' ? name : `${name} ${name}${digest}`, broker.storeHost)
    marker.body = Buffer.from(result)
    if (digest !== '') marker.flag = HAS_DIGEST
    const stored = storeOnce(broker, term, [marker, ...inputs], {
      commands: [mark],
      isSet: async () => (await this.#markerOf(step).catch(() => null)) !== null
    })
    if (stored === 'notLeader') throw term.notLeader()
    if (stored === 'tooLarge') return illegal('the messages are too large for one log entry')
    if (typeof stored === 'string') return responses.rejected(stored, request.version)
    const delayMs = next.sent(inputs)
    if (!(await stored)) return responses.failed('notStarted')
    if (delayMs > 0) await pause(broker.platform.clock, delayMs)
    return responseOf(result)
  }

  /** Resolves to the marker of the step's first completion, or to null. */
  async #markerOf({ name, digest, message }: Step): Promise<StoredMessage | null> {
    const { store, config } = this.#broker
    // Another copy of the message may have been completed before this one was stored.
    const earlierMs = config.values.deduplicationReservedTime * MS_PER_HOUR
    const sentMs = Math.min(message.storeTimestamp, message.bornTimestamp)
    const find = async (named: string): Promise<StoredMessage | null> => {
      // Steps of recent messages must not depend on the object store.
      const isOld = sentMs <= store.lookups.offloadedMs
      const found = await findMarker(store, named, Math.max(0, sentMs - earlierMs), isOld)
      return found && decodeStoredMessage(found)
    }
    const newest = await find(name)
    if (newest === null || digest === '') return newest
    // Version 0.2.0 knows only the id. It cannot have completed a message that was sent later.
    if (newest.flag !== HAS_DIGEST && sentMs <= newest.storeTimestamp) return newest
    return await find(name + digest)
  }
}

interface Step {
  /** Name of its marker, which the steps of all messages with its id share. */
  readonly name: string
  /** Empty if the client has sent none. */
  readonly digest: string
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
