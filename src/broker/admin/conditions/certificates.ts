import { expiryOf, reasonOf } from '../../../platform/index.ts'
import type { CoreContext } from '../../core/context.ts'

const DAY_MS = 86_400_000

type File = readonly [path: string | null, kind: 'chain' | 'authorities']

/** Returns the certificate files for connections between members. */
export function memberCertificates({ config }: CoreContext): File[] {
  const { memberTls } = config.settings
  if (memberTls === null) return []
  return [
    [memberTls.certPath, 'chain'],
    [memberTls.caPath, 'authorities']
  ]
}

/** Returns the certificate files in use for connections with clients and name servers. */
export function clientCertificates({ platform: { tls } }: CoreContext): File[] {
  if (tls === undefined || tls.testMode) return []
  const sides = [
    ...(tls.mode === 'disabled' ? [] : [tls.server]),
    ...(tls.connects ? [tls.client] : [])
  ]
  return sides.flatMap(({ certPath, trustCertPath, verifiesPeer }): File[] => [
    [certPath, 'chain'],
    [verifiesPeer ? trustCertPath : null, 'authorities']
  ])
}

/** Names the files that have expired; null if none has. */
export function expired(broker: CoreContext, files: File[]): Promise<string | null> {
  return describe(broker, files, leftMs => leftMs < 0)
}

/** Names the files that are due for renewal; null if none is. */
export function expiring(broker: CoreContext, files: File[]): Promise<string | null> {
  const warningMs = broker.config.values.certificateWarningDays * DAY_MS
  return describe(broker, files, leftMs => leftMs >= 0 && leftMs < warningMs)
}

/** Names the files without a readable certificate, each with the reason; null if there is none. */
export function unreadable(broker: CoreContext, files: File[]): Promise<string | null> {
  return describe(broker, files, null)
}

async function describe(
  { platform, store }: CoreContext,
  files: File[],
  matches: ((leftMs: number) => boolean) | null
): Promise<string | null> {
  const texts: string[] = []
  for (const [path, kind] of new Map(files)) {
    if (path === null) continue
    try {
      const endMs = await expiryOf(platform.disk, path, kind)
      if (matches?.(endMs - store.storeClock.wallMs()))
        texts.push(`${path} is valid until ${new Date(endMs).toISOString()}`)
    } catch (error) {
      if (matches === null) texts.push(`${path}: ${reasonOf(error)}`)
    }
  }
  return texts.join('; ') || null
}
