import type { Context, Hono } from 'hono'
import { type Logger, reasonOf } from '../../platform/index.ts'
import type { Env } from '../access/viewers.ts'
import type { Runner } from '../runner.ts'
import { sendFile } from '../sendFile.ts'
import { translator } from '../texts/texts.ts'
import { CHART_READS } from './chartEndpoints.ts'
import { CLUSTER_CHANGES, CLUSTER_READS } from './clusterEndpoints.ts'
import type { ChangeCall, Changes, ReadCall, Reads } from './endpoint.ts'
import { GROUP_CHANGES, GROUP_READS } from './groupEndpoints.ts'
import { EXPORTS, exportOf, MESSAGE_CHANGES, MESSAGE_READS } from './messageEndpoints.ts'
import { TOPIC_CHANGES, TOPIC_READS } from './topicEndpoints.ts'
import { TRACE_READS } from './traceEndpoints.ts'

export const READS: Reads = {
  ...CLUSTER_READS,
  ...TOPIC_READS,
  ...GROUP_READS,
  ...MESSAGE_READS,
  ...TRACE_READS,
  ...CHART_READS
}
export const CHANGES: Changes = {
  ...CLUSTER_CHANGES,
  ...TOPIC_CHANGES,
  ...GROUP_CHANGES,
  ...MESSAGE_CHANGES
}

/** Rejects a change in the form of RocketMQ's dashboard. */
export const NO_PERMISSION = failure('no permission')

/** A failure, with the status 200 as in RocketMQ's dashboard. */
export function failure(errMsg: string): object {
  return { status: -1, data: null, errMsg }
}

/** Serves the read-only endpoints of RocketMQ's dashboard, with any method. */
export function serveReads(app: Hono<Env>, logger: Logger): void {
  for (const [path, read] of Object.entries(READS))
    app.all(`/${path}`, async context =>
      context.json(await enveloped(logger, async () => read(await callOf(context))))
    )
  for (const path of EXPORTS)
    app.on(['GET', 'POST'], `/${path}`, async context => {
      try {
        return await sendFile(context, exportOf(await callOf(context)))
      } catch (error) {
        return context.json(failureOf(logger, error))
      }
    })
}

/** Serves the endpoints that make changes. The caller has already authorized the viewer. */
export function serveChanges(app: Hono<Env>, runner: Runner, logger: Logger): void {
  for (const [path, change] of Object.entries(CHANGES))
    app.on(['POST', 'DELETE'], `/${path}`, async context => {
      const { name } = context.get('viewer')
      const run: ChangeCall['run'] = async (action, fields) => {
        const scope = { source: context.get('source'), translate: translator('en') }
        return (await runner.run(action, action.fields.parse(fields), scope, name)).resultOf
      }
      return context.json(
        await enveloped(logger, async () => change({ ...(await callOf(context)), run }))
      )
    })
}

async function enveloped(logger: Logger, handler: () => Promise<unknown>): Promise<object> {
  try {
    return { status: 0, data: await handler(), errMsg: null }
  } catch (error) {
    return failureOf(logger, error)
  }
}

function failureOf(logger: Logger, error: unknown): object {
  const reason = reasonOf(error).split('\n')[0]!
  logger.warn('LMQ8105: Request failed', { reason })
  return failure(reason)
}

/** Reads the fields of the query, and of a body in either form. */
async function callOf(context: Context<Env>): Promise<ReadCall> {
  const { req } = context
  const isJson = req.header('content-type')?.includes('json') ?? false
  // Scripts send the same headers with every call, also with those that have no body.
  const hasBody = (await req.arrayBuffer()).byteLength > 0
  const body: unknown = hasBody ? await (isJson ? req.json() : req.parseBody()) : null
  const fields = new Map<string, unknown>([
    ...Object.entries(req.query()),
    ...Object.entries(body ?? {})
  ])
  return {
    source: context.get('source'),
    of: name => {
      const value = fields.get(name) ?? ''
      return typeof value === 'object' ? '' : String(value)
    },
    list: name => {
      const value = fields.get(name)
      return Array.isArray(value) ? value.map(String) : []
    },
    object: name => {
      const value = fields.get(name)
      return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
    }
  }
}
