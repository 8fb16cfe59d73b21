/**
 * Ports and paths with the settings that chose them, so that errors can name the setting to change.
 */
import { isListening, type Network } from '../../platform/index.ts'

/** How long a port that is in use is retried, ms; the same as for a server. */
const BIND_RETRY_MS = 3_000
/** How long a port is retried that only an outgoing connection holds, ms. TIME_WAIT lasts 60 s. */
const TIME_WAIT_MS = 65_000

const settings = new Map<number | string, string>()

/** Remembers the setting of a port, or of a path with everything below it. */
export function recordSettingOrigin(setting: string, portOrPath: number | string): void {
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
 * that is not. The default Raft ports lie in Linux's ephemeral range, so a port on which nothing
 * listens may still be held by a closed outgoing connection; that one is waited for.
 */
export async function assertPortsFree(
  network: Network,
  ports: readonly RequiredPort[]
): Promise<void> {
  const tried = ports.map(async ({ setting, port, host }) => {
    if (port === 0) return
    recordSettingOrigin(setting, port)
    const listen = (bindRetryMs: number) =>
      network.listen({ port, bindRetryMs, ...(host === undefined ? {} : { host }) }, socket =>
        socket.destroy()
      )
    const listener = await listen(BIND_RETRY_MS).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EADDRINUSE') throw error
      const probes = network.hostAddresses().map(address => isListening(network, address, port))
      if ((await Promise.all(probes)).includes(true)) throw error
      console.error(`Port ${port} is held by an outgoing connection. Waiting for up to a minute …`)
      return listen(TIME_WAIT_MS)
    })
    await listener.close()
  })
  await Promise.all(tried)
}
