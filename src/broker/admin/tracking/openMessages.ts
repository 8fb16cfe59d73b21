import {
  GET_OPEN_MESSAGES,
  OpenMessages,
  OpenOfGroup,
  ResponseCode,
  response,
  SystemTopic
} from '../../../protocol/index.ts'
import { isCancelled, type Store } from '../../../store/index.ts'
import type { Handler } from '../../core/handler.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { type Copy, CopyReader } from './copies.ts'
import type { Pops } from './track.ts'

/**
 * Maximum number of messages inspected per delay level and among timer messages, earliest due
 * first.
 */
const PER_SOURCE_MAX = 10_000
/** Maximum number of messages that one request reads. The next request continues. */
const READS_MAX = 5_000
/** Maximum number of retries that a response lists per group. */
const NAMED_MAX = 5

/** Null for a message that is not a retry. */
type Known = Pick<Copy, 'id' | 'group' | 'target'> | null

/**
 * GET_OPEN_MESSAGES. Retries are stored among all other delayed messages. They are counted on
 * demand, so that sends and the log's tables pay nothing for it. Each message is read once.
 */
export function openMessages(pops: Pops): Handler {
  /** Messages that were pending at the last request, by position. */
  let known = new Map<number, Known>()
  return {
    code: GET_OPEN_MESSAGES,
    needsLeader: false,
    async handle(_request, _caller, broker) {
      const { store, platform } = broker
      const groups = new Map<string, OpenOfGroup>()
      const of = (name: string): OpenOfGroup => {
        if (!groups.has(name)) groups.set(name, OpenOfGroup.of({ name }))
        return groups.get(name)!
      }
      const yielder = new Yielder(platform.clock)
      const reader = new CopyReader(broker)
      const sources = await pendingMessagesOf(store, yielder)
      let isComplete = sources.every(({ length }) => length < PER_SOURCE_MAX)
      const still = new Map<number, Known>()
      for (const { position } of sources.flat().sort((a, b) => a.dueMs - b.dueMs)) {
        await yielder.step()
        let retry = known.get(position)
        if (retry === undefined) {
          const copy = reader.count < READS_MAX ? await reader.at(position) : null
          if (copy === null) {
            isComplete = false
            continue
          }
          const { id, group, target } = copy
          retry = group === '' ? null : { id, group, target }
        }
        still.set(position, retry)
        if (retry === null || isCancelled(store.tables, retry.target, position)) continue
        const open = of(retry.group)
        open.retries += 1
        if (open.nextIds.length < NAMED_MAX) open.nextIds.push(retry.id)
      }
      known = still
      for (const { group, remaining } of store.tables.pops.all()) of(group).popped += remaining
      for (const group of store.tables.groups.keys())
        if (pops.isPopping(group)) of(group).isPopping = true
      const body = OpenMessages.encode({ groups: [...groups.values()], isComplete })
      return response(ResponseCode.SUCCESS, null, null, body)
    }
  }
}

interface PendingMessage {
  readonly position: number
  readonly dueMs: number
}

/** Returns the first timer messages, and the first messages of each delay level. */
async function pendingMessagesOf(
  { lookups, queues, tables }: Store,
  yielder: Yielder
): Promise<PendingMessage[][]> {
  const { SCHEDULE } = SystemTopic
  const start = { dueMs: 0, position: 0 }
  const sources: PendingMessage[][] = [
    await lookups.timers(start, Number.MAX_SAFE_INTEGER - 1, PER_SOURCE_MAX)
  ]
  for (const queueId of queues.queueIds(SCHEDULE)) {
    const first = Math.max(tables.delayProgress(queueId + 1), queues.minOffset(SCHEDULE, queueId))
    const level: PendingMessage[] = []
    while (level.length < PER_SOURCE_MAX) {
      const { length } = level
      const units = await lookups.units(SCHEDULE, queueId, first + length, PER_SOURCE_MAX - length)
      if (units.length === 0) break
      for (const unit of units) level.push({ position: unit.physicalOffset, dueMs: unit.tagsCode })
      await yielder.step(units.length)
    }
    sources.push(level)
  }
  return sources
}
