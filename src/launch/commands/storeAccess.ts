/** Code shared by all store and backup commands. */

import { type CommandContext, CommandError } from '../../admin/index.ts'
import type { LiveConfig } from '../../broker/index.ts'
import { keepFilesPrivate, type Logger, silentLogger } from '../../platform/index.ts'
import { readEnvironment } from '../startup/environment.ts'

/** Loaded on demand, because it takes longer to load than the rest of mqadmin. */
export function loadStore(): Promise<typeof import('../../store/index.ts')> {
  keepFilesPrivate()
  return import('../../store/index.ts')
}

/** Loaded on demand, as the store is. */
export function loadMigration(): Promise<typeof import('../../migration/index.ts')> {
  keepFilesPrivate()
  return import('../../migration/index.ts')
}

/** Returns a logger that prints only warnings and errors. */
export function stderrLogger({ io }: CommandContext): Logger {
  return { ...silentLogger, error: text => io.stderr(`${text}\n`) }
}

export function assertConfirmed({ confirm }: { confirm: boolean }): void {
  if (!confirm) throw new CommandError('nothing was changed: add -y to proceed')
}

/** Returns the advice for a broker with a new store. */
export function startText(isMember: boolean): string {
  return `Start this broker${isMember ? ', then add the others with empty stores: mqadmin raftAddMember' : ''}.\n`
}

/** Reads the configuration file of a stopped broker. */
export async function readBrokerConfig(
  { platform }: CommandContext,
  file: string
): Promise<LiveConfig> {
  const { openBrokerConfig } = await import('../startup/brokerConfig.ts')
  return openBrokerConfig(file, undefined, readEnvironment(), platform)
}
