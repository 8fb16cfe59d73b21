import {
  CHANGE_KEY,
  GET_KEY_PROGRESS,
  isOrderedByKey,
  KeyProgress,
  optionalInt,
  optionalText,
  type RemotingCommand,
  ResponseCode,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { Handler } from '../../core/handler.ts'
import { shortName } from '../../core/shortName.ts'
import type { ConsumeContext } from '../context.ts'
import { positionAt } from '../delivery/queueProgress.ts'
import { KeyDispatcherPool } from './dispatchers.ts'
import { type Operation, retry, rewind, skip } from './operations.ts'
import { keyProgress } from './progress.ts'

const LIST_DEFAULT = 100
const LIST_MAX = 1_000

/** GET_KEY_PROGRESS and CHANGE_KEY. */
export const keyHandlers: readonly Handler<ConsumeContext>[] = [
  {
    code: GET_KEY_PROGRESS,
    needsLeader: true,
    repeatable: true,
    async handle({ extFields: fields }, _caller, { store }) {
      const topic = requiredText(fields, 'topic')
      const group = requiredText(fields, 'consumerGroup')
      const key = optionalText(fields, 'key')
      const limit = optionalInt(fields, 'limit') ?? LIST_DEFAULT
      if (limit < 0 || limit > LIST_MAX)
        return invalid(`limit is ${limit}, allowed are 0 to ${LIST_MAX}`)
      const rejected = checkKeyedGroup(store, topic, group)
      if (rejected !== null) return rejected
      const progress = await keyProgress(store, topic, group, limit, key ? shortName(key) : null)
      return response(ResponseCode.SUCCESS, null, null, KeyProgress.encode(progress))
    }
  },
  {
    code: CHANGE_KEY,
    needsLeader: true,
    async handle({ extFields: fields }, caller, { store, logger, term }) {
      const topic = requiredText(fields, 'topic')
      const group = requiredText(fields, 'consumerGroup')
      const key = shortName(requiredText(fields, 'key'))
      const action = requiredText(fields, 'action')
      const rejected = checkKeyedGroup(store, topic, group)
      if (rejected !== null) return rejected
      let operation: Operation
      if (action === 'SKIP') operation = skip(key)
      else if (action === 'RETRY') operation = retry(key)
      else if (action === 'REWIND')
        operation = rewind(key, await positionAt(store, topic, requiredLong(fields, 'timestamp')))
      else return invalid('action must be SKIP, RETRY or REWIND')
      // A group without offsets has not chosen where it begins.
      const hasBegun = store.tables.offsets.has(`${topic}@${group}`)
      const changed = hasBegun && (await term.get(KeyDispatcherPool).run(topic, group, operation))
      if (changed) logger.info('Key changed', { topic, group, key, action, by: caller.address })
      return response(ResponseCode.SUCCESS, null, { changed: String(changed) })
    }
  }
]

function invalid(remark: string): RemotingCommand {
  return response(ResponseCode.INVALID_PARAMETER, remark)
}

function checkKeyedGroup({ tables }: Store, topic: string, group: string): RemotingCommand | null {
  const settings = tables.topics.get(topic)
  if (settings === undefined)
    return response(ResponseCode.TOPIC_NOT_EXIST, `Topic ${topic} does not exist`)
  if (!isOrderedByKey(settings.attributes))
    return invalid(`topic ${topic} is not ordered by key: set the attribute +order.by=KEY`)
  if (tables.groups.has(group)) return null
  return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
}
