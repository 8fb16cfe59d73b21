/**
 * Ports and paths with the settings that chose them, so that errors can name the setting to change.
 */
import type { Network } from '../platform/index.ts'

/** How long a port that is in use is retried, ms; the same as for a server. */
const BIND_RETRY_MS = 3_000

const settings = new Map<number | string, string>()

/** Remembers the setting of a port, or of a path with everything below it. */
export function chosenBy(setting: string, portOrPath: number | string): void {
  settings.set(portOrPath, setting)
}

/** Returns the setting that chose a port or path; null if unknown. */
export function settingOf(portOrPath: number | string | undefined): string | null {
  if (typeof portOrPath !== 'string') return settings.get(portOrPath ?? -1) ?? null
  for (const [known, setting] of settings)
    if (typeof known === 'string' && `${portOrPath}/`.startsWith(`${known}/`)) return setting
  return null
}

/** Returns the directory that a setting chose. */
export function pathOf(setting: string): string | null {
  for (const [portOrPath, name] of settings) if (name === setting) return String(portOrPath)
  return null
}

export interface RequiredPort {
  readonly setting: string
  /** Port; 0 for any free one. */
  readonly port: number
  /** Default: all addresses. */
  readonly host?: string | undefined
}

/**
 * Opens and closes the ports to check that they are free. Rejects with the system error of a port
 * that is not.
 */
export async function tryPorts(network: Network, ports: readonly RequiredPort[]): Promise<void> {
  const tried = ports.map(async ({ setting, port, host }) => {
    if (port === 0) return
    chosenBy(setting, port)
    const options = { port, bindRetryMs: BIND_RETRY_MS, ...(host === undefined ? {} : { host }) }
    const listener = await network.listen(options, socket => socket.destroy())
    await listener.close()
  })
  await Promise.all(tried)
}
