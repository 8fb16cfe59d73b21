import process from 'node:process'
import { createContext, Script } from 'node:vm'

const scope = createContext({ work: null })
const script = new Script('work()')

/**
 * Returns the result of synchronous work. Throws if it needs more than about `cpuMs` (an integer)
 * of CPU time. Time spent waiting for a CPU does not count: the work is then restarted with a
 * longer timeout, so it must be idempotent. A call costs about 0.1 ms.
 */
export function withCpuLimit<T>(cpuMs: number, work: () => T): T {
  scope['work'] = work
  try {
    for (let timeout = cpuMs; ; timeout *= 2) {
      const before = process.cpuUsage()
      try {
        return script.runInContext(scope, { timeout }) as T
      } catch (error) {
        if ((error as { code?: string } | null)?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT')
          throw error
        const { user, system } = process.cpuUsage(before)
        // The CPU is always shared, so half is enough.
        if ((user + system) / 1000 >= cpuMs / 2) break
      }
    }
    throw new TooMuchWorkError()
  } finally {
    scope['work'] = null
  }
}

/** Work was aborted because it exceeded its limit. */
export class TooMuchWorkError extends Error {
  constructor() {
    super('it exceeds the work limit')
  }
}
