import { z } from 'zod'
import { SystemTopic } from '../../protocol/index.ts'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { routeOf } from '../topics/topics.ts'

export const traceRow = z.object({
  kind: z.enum(['sent', 'consumed']),
  success: z.boolean(),
  group: z.string(),
  clientAddress: z.string(),
  startMs: z.number().describe('ms since 1970; 0 if unknown'),
  costMs: z.number()
})
export type TraceRow = z.output<typeof traceRow>

export const tracesResponse = z.object({ traces: z.array(traceRow).describe('by start') })
export type Traces = z.output<typeof tracesResponse>

/**
 * Returns the trace of the message with the field `id`; empty without one. Rejects with
 * NotFoundError if there is no such trace topic.
 */
export async function loadTraces(source: ClusterSource, query: PageQuery): Promise<Traces> {
  const id = query.of('id').trim()
  const topic = query.of('topic').trim() || SystemTopic.TRACE
  if (id === '') return { traces: [] }
  await routeOf(source, topic)
  return { traces: await tracesOf(source, topic, id) }
}

/** Returns what clients wrote to a trace topic about a message; `id` is the producer's. */
export async function tracesOf(
  source: ClusterSource,
  topic: string,
  id: string
): Promise<TraceRow[]> {
  const traces = await source.admin.messages.traces({ topic, key: id })
  return traces
    .map(({ timeMs, ...trace }) => ({
      ...trace,
      // Producers write when they began, consumers when they ended.
      startMs: trace.kind === 'consumed' && timeMs > 0 ? timeMs - trace.costMs : timeMs
    }))
    .sort((a, b) => a.startMs - b.startMs)
}
