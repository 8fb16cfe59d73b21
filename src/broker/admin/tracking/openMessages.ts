import {
  GET_OPEN_MESSAGES,
  OpenMessages,
  OpenOfGroup,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { PendingIndex } from './pendingIndex.ts'
import type { Pops } from './track.ts'

/** Maximum number of messages inspected per delay level and among timer messages. */
const PER_SOURCE_MAX = 10_000
/** Maximum number of retries that a response lists per group. */
const NAMED_MAX = 5

/** GET_OPEN_MESSAGES. */
export function openMessages(pops: Pops, index: PendingIndex): Handler {
  return {
    code: GET_OPEN_MESSAGES,
    needsLeader: false,
    async handle(_request, _caller, broker) {
      const { store } = broker
      const groups = new Map<string, OpenOfGroup>()
      const of = (name: string): OpenOfGroup => {
        if (!groups.has(name)) groups.set(name, OpenOfGroup.of({ name }))
        return groups.get(name)!
      }
      const { pending, unread, isCut } = await index.scan(broker, PER_SOURCE_MAX)
      const isComplete = unread === 0 && !isCut
      for (const retry of pending) {
        if (retry.group === '') continue
        const open = of(retry.group)
        open.retries += 1
        if (open.nextIds.length < NAMED_MAX) open.nextIds.push(retry.id)
      }
      for (const { group, remaining } of store.tables.pops.all()) of(group).popped += remaining
      for (const group of store.tables.groups.keys())
        if (pops.isPopping(group)) of(group).isPopping = true
      const body = OpenMessages.encode({ groups: [...groups.values()], isComplete })
      return response(ResponseCode.SUCCESS, null, null, body)
    }
  }
}
