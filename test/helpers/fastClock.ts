import type { Platform } from '../../src/platform/index.ts'

const FACTOR = 100

/** Returns the platform with a faster clock, for tests of time limits that nothing can meet. */
export function hurried(platform: Platform): Platform {
  const { clock } = platform
  return {
    ...platform,
    clock: {
      ...clock,
      monotonicMs: () => clock.monotonicMs() * FACTOR,
      after: (delayMs, callback) => clock.after(delayMs / FACTOR, callback)
    }
  }
}
