import { pause } from '../../platform/index.ts'
import { RequestCode, ResponseCode, SystemTopic } from '../../protocol/index.ts'
import { asError, ClientError } from '../errors.ts'
import type { Backend } from './requester.ts'
import { nullIfNotReady } from './routeCache.ts'

const RETRY_PAUSE_MS = 100
/** How long sends and other calls wait for a leader by default, ms. */
export const LEADER_WITHIN_MS = 10_000

/**
 * Retries a call with a refreshed route while a failover may explain its failure. Stops after
 * `withinMs` in total, or when `signal` fires.
 */
export async function withFailoverRetries<T>(
  instance: Backend,
  topic: string,
  withinMs: number,
  run: () => Promise<T>,
  signal?: AbortSignal
): Promise<T> {
  const { clock } = instance.platform
  const deadlineMs = clock.monotonicMs() + withinMs
  for (;;) {
    try {
      return await run()
    } catch (error) {
      if (signal?.aborted === true || instance.closed) throw error
      if (!isFailoverError(error) || clock.monotonicMs() + RETRY_PAUSE_MS >= deadlineMs) throw error
      await pause(clock, RETRY_PAUSE_MS)
      await instance.routes.refresh(topic).catch(() => null)
    }
  }
}

/**
 * Resolves when a name server has responded, which validates the addresses. Waits up to `withinMs`,
 * because the name server may start after the application, then rejects with NO_NAME_SERVER.
 */
export async function reachNameServer(instance: Backend, withinMs: number): Promise<void> {
  let isFirst = true
  await withFailoverRetries(instance, SystemTopic.AUTO_CREATE, withinMs, async () => {
    try {
      await instance.routes.get(SystemTopic.AUTO_CREATE).catch(nullIfNotReady)
    } catch (error) {
      if (isFirst && isFailoverError(error))
        instance.logger.warn('LMQ5007: Waiting for a name server', {
          retryWithinMs: withinMs,
          error: asError(error).message
        })
      isFirst = false
      throw error
    }
  })
}

/**
 * Resolves when the topic has a route, or when its lack means that the topic does not exist. Name
 * servers also drop a route while its brokers are down. Waits up to `withinMs` for brokers, then
 * rejects with NO_LEADER.
 */
export function awaitBrokers(instance: Backend, topic: string, withinMs: number): Promise<void> {
  return withFailoverRetries(instance, topic, withinMs, async () => {
    if ((await instance.routes.get(topic)) !== null) return
    const { command } = await instance.nameServers.call(RequestCode.GET_BROKER_CLUSTER_INFO)
    // Not every account may list the brokers.
    if (command.code !== ResponseCode.SUCCESS) return
    const groups = [...command.decodeBody().brokerAddrTable.values()]
    if (groups.length === 0 || groups.some(({ brokerAddrs }) => !brokerAddrs.has(0)))
      throw new ClientError('NO_LEADER', `no broker with the topic ${topic} is running at present`)
  })
}

/** Whether a new leader may resolve the failure. */
export function isFailoverError(error: unknown): boolean {
  return (
    error instanceof ClientError &&
    error.retryable &&
    (error.code !== 'REFUSED' || error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE)
  )
}
