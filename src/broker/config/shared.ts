/** The settings that the members of a group compare, because any of them may become leader. */
import { TLS_DEFAULTS, type TlsSettings } from '../../platform/index.ts'
import { compareText, namesIn } from '../../protocol/index.ts'
import { type ConfigValues, keySpec } from './table.ts'

/** Keys that describe one member or its machine. A new key is compared unless it is listed here. */
const OWN = [
  /^(brokerIP[12]|bindAddress|haMasterAddress|metricsPromExporterHost|objectStoreEndpoint)$|Port$/,
  /^(brokerId|brokerRole|regionId|metricsLabel|raftJoin|(enableDLeger|dLeger).*)$/,
  /^(rocketmqHome|brokerConfigPath|storePathRootDir|aclPlainFile|appliedClusterSettings)$/,
  /^disk.*Ratio$|(CacheBytes|BytesPerSecond)$|^(forwardHoldMaxBytes|warmMapedFileEnable)$/,
  /^(shutdownGraceSeconds|trustRestoredUsers|uniqueQueueOffsets|raftPreviousSecret)$/,
  /^keepChangedSettings$/
]
/** Secrets and paths, of which only the presence is compared. */
const PRESENCE = /(Path|Secret|Key|Credentials)$|^initAuthenticationUser$/
/** Keys that a slave needs too. It may have other disks and name servers than the voters. */
const OF_SLAVES =
  /^(broker(Cluster)?Name|aclEnable|auth.*Enabled|messageDelayLevel|siteWitness|tls\.server\.mode)$/

/** Returns the settings as a query string, without the keys that have their default. */
export function sharedSettings(values: ConfigValues, tls: TlsSettings = TLS_DEFAULTS): string {
  const nameServers = namesIn(values.namesrvAddr.replaceAll(',', ';'), ';').sort(compareText)
  const all = {
    ...values,
    namesrvAddr: nameServers.join(';'),
    'tls.server.mode': tls.mode,
    'tls.enable': tls.connects,
    'tls.test.mode.enable': tls.testMode,
    'tls.server.need.client.auth': tls.clientCertificate,
    'tls.server.authClient': tls.server.verifiesPeer,
    'tls.client.authServer': tls.connects && tls.client.verifiesPeer
  }
  const shared = new URLSearchParams()
  for (const [name, value] of Object.entries(all))
    if (isShared(name) && value !== keySpec(name)?.default)
      shared.set(name, PRESENCE.test(name) ? 'set' : String(value))
  for (const side of ['server', 'client'] as const)
    for (const name of ['keyPath', 'certPath', 'trustCertPath'] as const)
      if (tls[side][name] !== null) shared.set(`tls.${side}.${name}`, 'set')
  return String(shared)
}

/** Returns false also for a key that only a newer version has. */
function isShared(name: string): boolean {
  if (name.startsWith('tls.')) return true
  const effect = keySpec(name)?.effect
  return (effect === 'now' || effect === 'start') && !OWN.some(keys => keys.test(name))
}

interface MemberSettings {
  readonly id: string
  readonly voter: boolean
  /** Result of `sharedSettings`. */
  readonly settings: string
}

/** Describes each key in which another member differs from `self`. */
export function settingDifferences(
  self: MemberSettings,
  others: readonly MemberSettings[]
): string[] {
  const parsed = new Map([self, ...others].map(one => [one, new URLSearchParams(one.settings)]))
  const names = new Set([...parsed.values()].flatMap(settings => [...settings.keys()]))
  return [...names].filter(isShared).flatMap(name => {
    const at = (member: MemberSettings): string =>
      (parsed.get(member)!.get(name) ?? String(keySpec(name)?.default ?? '')) || 'not set'
    const differing = others
      .filter(
        other => ((self.voter && other.voter) || OF_SLAVES.test(name)) && at(other) !== at(self)
      )
      .map(other => `${at(other)} at ${other.id}`)
    if (differing.length === 0) return []
    return `${name} is ${at(self)} at ${self.id}, but ${differing.join(', ')}`
  })
}
