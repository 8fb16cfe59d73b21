import { reasonOf } from '../../../platform/index.ts'
import {
  abilitiesOf,
  hasLogicalOffset,
  logicalOffset,
  ON_BEHALF_OF,
  type PullHeader,
  PullSysFlag,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  type ResponseTexts,
  response,
  responseHeader,
  type Segment,
  segmentAt,
  segmentOffset,
  textsOf,
  topicIn
} from '../../../protocol/index.ts'
import type { StaticTopic } from '../../../store/index.ts'
import type { Caller } from '../../core/caller.ts'
import type { ReadQueue } from '../../core/consumeHooks.ts'
import type { ForwardingContext } from '../forwarding/context.ts'
import { endOf, forwardToOwner, querySegment, unknownQueue } from '../forwarding/forward.ts'
import { isLogical, segmentsOf } from './mapping.ts'
import { logicalResponse, type SegmentPart } from './queuePart.ts'

type Needs = Pick<
  ForwardingContext,
  'config' | 'gate' | 'store' | 'topics' | 'offsets' | 'otherGroups' | 'consumers'
>

/**
 * Maximum long-polling time at another group, in ms. That group is not notified when the queue
 * continues here.
 */
const HOLD_MS_MAX = 1_000

/** Pulls from logical queues: finds the segment, here or at another group. */
export class StaticPulls {
  readonly #broker: Needs

  constructor(broker: Needs) {
    this.#broker = broker
  }

  take(
    topic: StaticTopic,
    request: RemotingCommand,
    header: PullHeader,
    caller: Caller,
    read: ReadQueue
  ): RemotingCommand | null | Promise<RemotingCommand | null> {
    if (!isLogical(topic, request)) {
      read(header, caller, null)
      return null
    }
    const { brokerName } = this.#broker.config.settings
    const segments = segmentsOf(topic, header.queueId)
    const last = segments.at(-1)
    if (last === undefined) return unknownQueue(topic, header.queueId, brokerName)
    if (last.bname !== brokerName) {
      const holdMs = (header.sysFlag & PullSysFlag.suspend) === 0 ? 0 : header.suspendTimeoutMillis
      const options = { account: caller.account, holdMs, repeatable: true }
      return forwardToOwner(request, last, this.#broker, options)
    }
    const part = this.#partAt(topic, segments, header.queueOffset)
    if (part === null) return unknownQueue(topic, header.queueId, brokerName)
    const { segment, nextOffset } = part
    const offset = segmentOffset(segment, header.queueOffset)
    // A group's first offset in a segment also closes the earlier segments, which
    // UPDATE_CONSUMER_OFFSET does.
    const isLocalCommit =
      segmentAt(segments, header.commitOffset) === segment &&
      this.#broker.offsets.known(header.consumerGroup, header.topic, segment.queueId) >= 0
    if (segment.bname !== brokerName)
      return this.#readRemote(request, header, caller, part, offset).catch(error =>
        response(ResponseCode.SERVICE_NOT_AVAILABLE, reasonOf(error))
      )
    if (nextOffset !== null) header.sysFlag &= ~PullSysFlag.suspend
    if (isLocalCommit) header.commitOffset = segmentOffset(segment, header.commitOffset)
    else header.sysFlag &= ~PullSysFlag.commitOffset
    header.queueId = segment.queueId
    header.queueOffset = offset
    read(header, caller, {
      hasMoved: () => this.#broker.topics.find(topic.topicName)?.mapping !== topic.mapping,
      clientOffset: physical => logicalOffset(segment, physical),
      clientPositions: (positions, at) => logicalResponse(positions, part, at)
    })
    return null
  }

  #partAt(topic: StaticTopic, segments: readonly Segment[], offset: number): SegmentPart | null {
    const segment = segmentAt(segments, offset)
    if (segment === undefined) return null
    const next = segments[segments.indexOf(segment) + 1]
    const last = segments.at(-1)!
    const end = this.#broker.store.queues.maxOffset(topic.topicName, last.queueId)
    return {
      segment,
      isFirst: segment === segments[0],
      nextOffset: next !== undefined && hasLogicalOffset(next) ? next.logicOffset : null,
      endOffset: hasLogicalOffset(last) ? logicalOffset(last, end) : 0
    }
  }

  async #readRemote(
    request: RemotingCommand,
    header: PullHeader,
    { account, connection }: Caller,
    part: SegmentPart,
    offset: number
  ): Promise<RemotingCommand | null> {
    const { sysFlag, suspendTimeoutMillis, consumerGroup, topic, subscription } = header
    const subVersion = Math.floor(header.subVersion / abilitiesOf(header).subVersionsPerMs)
    const holds = part.nextOffset === null && (sysFlag & PullSysFlag.suspend) !== 0
    const holdMs = holds ? Math.min(suspendTimeoutMillis, HOLD_MS_MAX) : 0
    const kept = sysFlag & ~(PullSysFlag.commitOffset | (holds ? 0 : PullSysFlag.suspend))
    // The other group cannot tell which member pulls.
    const own = this.#broker.consumers.subscribersOf(consumerGroup, topic, connection)
    const version = own?.versions.get(connection.id) ?? -1
    const addsFilter = subscription === null && version >= subVersion
    const fields = {
      ...(addsFilter && own ? { subscription: own.subscription.expression } : {}),
      queueOffset: offset,
      sysFlag: kept,
      suspendTimeoutMillis: holdMs,
      ...(account === '' ? {} : { [ON_BEHALF_OF]: account })
    }
    const response = await querySegment(request, part.segment, fields, this.#broker)
    const texts: ResponseTexts<'PULL_MESSAGE'> = response.extFields ?? {}
    // Rejections have no positions.
    if (texts.nextBeginOffset === undefined) return response
    let { nextBeginOffset, minOffset, maxOffset } = responseHeader(
      RequestCode.PULL_MESSAGE,
      response
    )
    // A member that lags does not know the end, and the client would skip the rest.
    if (response.code !== ResponseCode.SUCCESS && part.nextOffset !== null)
      maxOffset = await endOf(part.segment, topicIn(request)!, this.#broker)
    const positions = { code: response.code, nextBeginOffset, minOffset, maxOffset }
    const { code, ...logical } = logicalResponse(positions, part, offset)
    response.code = code
    response.extFields = { ...response.extFields, ...textsOf(logical) }
    return response
  }
}
