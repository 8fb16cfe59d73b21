import { ClientError } from '../../../src/client/index.ts'
import type { SimProcess } from './machine.ts'

/** By the clock of the process: never resolves when that was killed. */
export function pause(process: Pick<SimProcess, 'platform'>, ms: number): Promise<void> {
  return new Promise(resolve => {
    process.platform.clock.after(ms, resolve)
  })
}

/**
 * Retries with pauses until it succeeds. Client errors are expected from a degraded cluster;
 * anything else is a bug.
 */
export async function withRetries<T>(
  process: Pick<SimProcess, 'platform'>,
  retryMs: number,
  run: () => Promise<T>,
  failed: (error: ClientError) => void = () => {}
): Promise<T> {
  for (;;) {
    try {
      return await run()
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      failed(error)
      await pause(process, retryMs)
    }
  }
}
