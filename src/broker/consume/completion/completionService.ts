import { KeyedMutex, pause } from '../../../platform/index.ts'
import {
  decodePopHandle,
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
import type { PopAck } from '../../../store/index.ts'
import { storeOnce } from '../../core/due/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { Caller, Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { meterCommand, quotaResponse } from '../../core/quotas/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { findMarker, markerRecord, mayHaveMarker } from '../../produce/jobs/markers.ts'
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
 *   its acknowledgement if it is leased. Otherwise a mark by log position, which hides this copy
 *                       from the group until the consumer acknowledges or commits it.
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
    const { offset, messageId } = request.header
    const { lookups } = this.#broker.store
    const recent = lookups.peekMessage(offset)
    const bytes = recent === null ? await lookups.messageAtOrThrow(offset) : Buffer.from(recent)
    const message = bytes === null ? null : this.#deliverable(bytes, topic, group)
    const ownId = message?.properties.get(MessageProperty.UNIQ_KEY)
    if (message === null || (ownId ?? offsetIdOf(message)) !== messageId)
      return illegal(`the message ${messageId} of ${topic} is no longer stored`)
    const { properties } = message
    const id = ownId ?? properties.get(MessageProperty.ORIGIN_MESSAGE_ID) ?? messageId
    const name = stepName(topic, group, id, properties)
    const step = { name, digest, topic, group, attemptId, message }
    return await this.#mutex.run(name + digest, () => this.#complete(step, request, caller))
  }

  /** Returns null unless the group can have received this as a message of the topic. */
  #deliverable(bytes: Buffer, topic: string, group: string): StoredMessage | null {
    const message = decodeStoredMessage(bytes)
    if (message.topic === topic || message.topic === retryTopic(group)) return message
    return retryTopicsOfPop(topic, group, this.#broker).includes(message.topic) ? message : null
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
    const first = this.#mayHaveMarker(step) ? await this.#markerOf(step) : null
    if (first !== null) return responseOf(first.body.toString())
    const overQuota = meterCommand(caller.account, name.length + attemptId.length, broker)
    if (overQuota !== null) return quotaResponse(overQuota)
    const next = new NextMessages(this.#path, broker, request, caller)
    const inputs = await next.inputs()
    if ('remark' in inputs) return responses.rejection(inputs, request.version)
    const leases = broker.modes.leasesIn(term)
    const lease = leases.isReleasing ? null : leaseOf(step, request.header.extraInfo)
    const acks = lease === null ? [] : leases.ending(lease)
    const mark =
      acks.length > 0
        ? ({ type: 'popAcks', acks } as const)
        : this.#marks.markOf(message, topic, group)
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
    if (!(await leases.track(stored))) return responses.failed('notStarted')
    if (acks.length > 0) broker.stats.acknowledged(group, message.topic, 1)
    if (delayMs > 0) await pause(broker.platform.clock, delayMs)
    const fields = { attemptId, messageIds: next.ids.join(' '), acknowledged: acks.length > 0 }
    return responseTo(request, fields)
  }

  /** Returns false if memory shows that the step has no marker, as usual. */
  #mayHaveMarker({ name, message }: Step): boolean {
    const { sinceMs, isOld } = this.#searchOf(message)
    return isOld || mayHaveMarker(this.#broker.store, name, sinceMs)
  }

  /** Returns the range in which the marker of a message may be. */
  #searchOf(message: StoredMessage): { sentMs: number; sinceMs: number; isOld: boolean } {
    const { store, config } = this.#broker
    // Another copy of the message may have been completed before this one was stored.
    const earlierMs = config.values.deduplicationReservedTime * MS_PER_HOUR
    const sentMs = Math.min(message.storeTimestamp, message.bornTimestamp)
    // Steps of recent messages must not depend on the object store.
    const isOld = sentMs <= store.lookups.offloadedMs
    return { sentMs, sinceMs: Math.max(0, sentMs - earlierMs), isOld }
  }

  /** Resolves to the marker of the step's first completion, or to null. */
  async #markerOf({ name, digest, message }: Step): Promise<StoredMessage | null> {
    const find = async (named: string): Promise<StoredMessage | null> => {
      const { sinceMs, isOld } = this.#searchOf(message)
      const found = await findMarker(this.#broker.store, named, sinceMs, isOld)
      return found && decodeStoredMessage(found)
    }
    const { sentMs } = this.#searchOf(message)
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

/** Returns the lease of the step's own message. The handle only selects among its deliveries. */
function leaseOf({ group, message }: Step, handle: string | undefined): PopAck | null {
  if (!handle) return null
  const { startOffset, popTime } = decodePopHandle(handle)
  const { topic, queueId, queueOffset } = message
  return { group, topic, queueId, startOffset, popTime, offsets: [queueOffset] }
}

/** `result` is the body of a marker: the attempt's id, then those of its messages. */
function responseOf(result: string): RemotingCommand {
  const [attemptId = '', ...ids] = result.split(' ')
  return responseTo(RequestCode.COMPLETE_MESSAGE, { attemptId, messageIds: ids.join(' ') })
}

function illegal(remark: string): RemotingCommand {
  return response(ResponseCode.MESSAGE_ILLEGAL, remark)
}
