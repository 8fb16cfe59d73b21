import type { ToolCredentials } from '../../admin/index.ts'
import type { Platform } from '../../platform/index.ts'
import type { Layout } from './layout.ts'
import type { Processes } from './processes.ts'

/** State that the commands share. */
export interface FastTrySession {
  platform: Platform
  layout: Layout
  processes: Processes
  /** Credentials for brokers with access control. */
  credentials: ToolCredentials
  print: (line: string) => void
  /** Runs an mqadmin command with its output on the terminal. Resolves to its exit status. */
  mqadmin: (...argv: string[]) => Promise<number>
}

/** Returns the options of a client of the cluster, with the account. */
export function clientOptionsOf({ layout, platform, credentials }: FastTrySession) {
  return { nameServers: layout.namesrvAddress, platform, ...credentials }
}
