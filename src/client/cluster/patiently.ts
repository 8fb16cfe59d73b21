import { ResponseCode, SystemTopic } from '../../protocol/index.ts'
import { asError, ClientError } from '../errors.ts'
import { pause } from '../sleeper.ts'
import type { ClientInstance } from './instance.ts'

const RETRY_PAUSE_MS = 100
/** Time for which sends and other calls wait for a leader by default, ms. */
export const LEADER_WITHIN_MS = 10_000

/**
 * Repeats a call, with a refreshed route, while a new leader may cure its failure; for `withinMs`
 * in all, and not after `signal` has fired.
 */
export async function patiently<T>(
  instance: ClientInstance,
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
      if (!isCuredByLeader(error) || clock.monotonicMs() + RETRY_PAUSE_MS >= deadlineMs) throw error
      await pause(clock, RETRY_PAUSE_MS)
      await instance.routes.refresh(topic).catch(() => null)
    }
  }
}

/**
 * Resolves when a name server has answered, which proves that the addresses are right. Rejects with
 * NO_NAME_SERVER if none does within `withinMs`: it may start later than the application.
 */
export async function reachNameServer(instance: ClientInstance, withinMs: number): Promise<void> {
  let isFirst = true
  await patiently(instance, SystemTopic.AUTO_CREATE, withinMs, async () => {
    try {
      await instance.routes.get(SystemTopic.AUTO_CREATE)
    } catch (error) {
      if (isFirst && isCuredByLeader(error))
        instance.logger.warn('Waiting for a name server', {
          withinMs,
          error: asError(error).message
        })
      isFirst = false
      throw error
    }
  })
}

/** Whether a new leader may cure the failure. */
export function isCuredByLeader(error: unknown): boolean {
  return (
    error instanceof ClientError &&
    error.retryable &&
    (error.code !== 'REFUSED' || error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE)
  )
}
