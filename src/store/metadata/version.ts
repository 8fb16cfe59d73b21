import type { DataVersion } from '../state/types.ts'

export function newVersion(): DataVersion {
  return { counter: 0, timestamp: 0 }
}

/** Counts a change. Returns true, as the result of its command. */
export function advance(version: DataVersion, timeMs: number): true {
  version.counter += 1
  version.timestamp = timeMs
  return true
}
