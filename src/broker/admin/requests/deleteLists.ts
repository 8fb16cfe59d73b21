import { pause } from '../../../platform/index.ts'
import {
  DeleteSubscriptionGroupListRequestBody,
  type RemotingCommand
} from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { AdminContext } from '../context.ts'
import { removalRejection, removeGroup } from './groups.ts'
import { groupProblemText, invalidParameter, success } from './rejections.ts'
import { deletionRejection, removeTopic } from './topics.ts'

/** Maximum number of names in one request. */
const NAMES_MAX = 1_000
/**
 * How long a member waits for the leader's response, in ms: the longest list at 2 names per second.
 */
const HELD_MS = 500_000

export const deleteListHandlers: Handlers<AdminContext> = {
  /**
   * Since 5.5.1. Like 215 for each topic. If one may not be deleted,
   * none is.
   */
  DELETE_TOPIC_IN_BROKER_LIST: {
    heldMs: () => HELD_MS,
    async handle(request, caller, broker) {
      const topics = request.body === null ? [] : request.decodeBody().topicList
      const rejection = listRejection(request, topics, 'topic', topic =>
        deletionRejection(request, topic, broker)
      )
      if (rejection !== null) return rejection
      const { term } = broker
      const rate = broker.config.values.batchDeleteTopicMaxRate
      await removeThrottled(topics, rate, broker, topic => removeTopic(term, topic, caller, broker))
      return success()
    }
  },

  /** Since 5.5.1. Like 207 for each group. */
  DELETE_SUBSCRIPTION_GROUP_LIST: {
    heldMs: () => HELD_MS,
    async handle(request, caller, broker) {
      const form = DeleteSubscriptionGroupListRequestBody
      const { groupNameList: groups, cleanOffset } =
        request.body === null ? form.of({}) : form.decode(request.body)
      const rejection = listRejection(request, groups, 'group name', group =>
        group.trim() === ''
          ? invalidParameter(request, groupProblemText('blank'))
          : removalRejection(request, group, caller, broker)
      )
      if (rejection !== null) return rejection
      const { term } = broker
      const rate = broker.config.values.batchDeleteSubscriptionGroupMaxRate
      await removeThrottled(groups, rate, broker, group =>
        removeGroup(term, group, cleanOffset, caller, broker)
      )
      return success()
    }
  }
}

function listRejection(
  request: RemotingCommand,
  names: readonly string[],
  kind: string,
  rejectionOf: (name: string) => RemotingCommand | null
): RemotingCommand | null {
  if (names.length === 0) return invalidParameter(request, `The specified ${kind} list is blank.`)
  if (names.length > NAMES_MAX)
    return invalidParameter(
      request,
      `${names.length} ${kind}s in one request, at most ${NAMES_MAX}`
    )
  return names.map(rejectionOf).find(rejection => rejection !== null) ?? null
}

/**
 * Removes the names one by one, at most `perSecond` per second; unthrottled if that is 0 or less.
 */
async function removeThrottled(
  names: readonly string[],
  perSecond: number,
  { platform: { clock } }: AdminContext,
  remove: (name: string) => Promise<void>
): Promise<void> {
  let nextMs = 0
  for (const name of new Set(names)) {
    const waitMs = Math.min(nextMs - clock.monotonicMs(), HELD_MS)
    if (waitMs > 0) await pause(clock, waitMs)
    if (perSecond > 0) nextMs = clock.monotonicMs() + 1_000 / perSecond
    await remove(name)
  }
}
