import { z } from 'zod'
import { compareQueues } from '../../client/index.ts'
import { NotFoundError } from '../errors.ts'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { runningInfo } from './owners.ts'

export const clientResponse = z.object({
  group: z.string(),
  clientId: z.string(),
  properties: z.array(z.tuple([z.string(), z.string()])).describe("the client's settings"),
  queues: z.array(
    z.object({
      topic: z.string(),
      broker: z.string(),
      queueId: z.int(),
      offset: z.int().describe('offset that is committed next'),
      waiting: z.int().describe('messages that the client has fetched and not consumed'),
      isLocked: z.boolean().describe('whether an orderly consumer has the lock of the queue'),
      pulledMs: z.number().describe('last time it pulled, ms since 1970; 0 if unknown'),
      consumedMs: z.number().describe('last time it consumed one, ms since 1970; 0 if unknown')
    })
  ),
  rates: z.array(
    z.object({
      topic: z.string(),
      consumedTps: z.number(),
      failedTps: z.number(),
      consumeMs: z.number().describe('time for each message, ms'),
      pullMs: z.number().describe('time for each pull, ms'),
      failedInHour: z.int()
    })
  ),
  threads: z.string().describe('stacks of its threads; empty unless requested')
})
export type Client = z.output<typeof clientResponse>

/** Returns the running info of a group member. Rejects with NotFoundError if it reports none. */
export async function loadClient(source: ClusterSource, query: PageQuery): Promise<Client> {
  const [group, clientId] = [query.of('group'), query.of('client')]
  const hasThreads = query.of('threads') !== ''
  const info = await runningInfo(source, await source.brokers(), { group, clientId, hasThreads })
  if (info === null) throw new NotFoundError('The client {0} reports no running info', [clientId])
  return {
    group,
    clientId,
    properties: [...info.properties],
    queues: info.mqTable
      .toSorted(([a], [b]) => compareQueues(a, b))
      .map(([queue, state]) => ({
        topic: queue.topic,
        broker: queue.brokerName,
        queueId: queue.queueId,
        offset: state.commitOffset,
        waiting: state.cachedMsgCount,
        isLocked: state.locked,
        pulledMs: state.lastPullTimestamp,
        consumedMs: state.lastConsumeTimestamp
      })),
    rates: Array.from(info.statusTable, ([topic, status]) => ({
      topic,
      consumedTps: status.consumeOKTPS,
      failedTps: status.consumeFailedTPS,
      consumeMs: status.consumeRT,
      pullMs: status.pullRT,
      failedInHour: status.consumeFailedMsgs
    })),
    threads: info.jstack ?? ''
  }
}
