import type { LogIndex } from '../core/index.ts'
import type { IndexFile } from './indexFile.ts'
import type { Journal } from './journal.ts'
import type { AcknowledgedMark } from './metadata/acknowledgedMark.ts'
import type { ConfigurationFile } from './metadata/configurationFile.ts'
import type { HardStateFile } from './metadata/hardState.ts'
import type { Segments } from './segments.ts'
import type { PrepareOptions, Recovery } from './types.ts'

const PREPARE: PrepareOptions = {
  aheadBytes: 64 * 1024 * 1024,
  bytesPerSecond: 128 * 1024 * 1024,
  spare: true,
  warm: false
}

export const LOG_DEFAULTS = {
  watermarkIntervalMs: 100,
  readCacheBytes: 16 * 1024 * 1024,
  prepare: PREPARE
}

/** The log's files. */
export interface LogFiles {
  readonly hardState: HardStateFile
  readonly segments: Segments
  readonly units: IndexFile
  readonly configurations: ConfigurationFile
  readonly acknowledged: AcknowledgedMark
  readonly journal: Journal
}

/** The result of recovery, from which the log is created. */
export interface LogParts extends LogFiles {
  readonly recovery: Recovery
  readonly index: LogIndex
  readonly lastTimeMs: number
}

/** Closes every file, even if closing another one fails. */
export async function closeFiles(files: LogFiles): Promise<void> {
  const { segments, units, hardState, configurations, acknowledged, journal } = files
  const others = [units, hardState, configurations, acknowledged, journal]
  const closing = [segments.closeAll(), ...others.map(file => file.close())]
  await Promise.all(closing.map(done => done.catch(() => {})))
}
