import type { Exposure, Platform } from '../../platform/index.ts'
import {
  ConfigError,
  compareText,
  isHost,
  isWithoutEffect,
  type ParsedConfig,
  parseValue
} from '../../protocol/index.ts'
import { ConfigFile } from './configFile.ts'
import { exposureOf } from './exposure.ts'
import { memoryDefaults } from './memoryDefaults.ts'
import { parseConfig, specOf } from './parse.ts'
import { compileSettings, type Settings } from './settings.ts'
import { sharedSettings } from './shared.ts'
import { type ConfigValues, keySpec } from './table.ts'

/** Result of a change at run time. */
export interface ConfigUpdate {
  /** Keys with a new value that is in effect at once. */
  applied: string[]
  /** Keys whose new value takes effect at the next start. */
  atNextStart: string[]
  /** Stored keys that matter only at the first start of a group. */
  atFirstStart: string[]
  /** Stored keys without effect. */
  withoutEffect: string[]
  /** Unknown keys, ignored as in RocketMQ. */
  unknown: string[]
  /** New values as text in the form of the file, by key. */
  changed: Map<string, string>
}

export type ConfigListener = (changed: readonly string[]) => void

/** A key is on the blacklist of UPDATE_BROKER_CONFIG (25); the response is NO_PERMISSION. */
export class ConfigForbiddenError extends Error {
  readonly code = 'LMQ_CONFIG_FORBIDDEN'
  readonly key: string

  constructor(key: string) {
    super('Can not update config in black list.')
    this.name = 'ConfigForbiddenError'
    this.key = key
  }
}

/** Returns a value as tools and logs may show it. */
export function shownValue(name: string, value: unknown): string {
  return value !== '' && keySpec(name)?.holds === 'secret' ? '***' : String(value)
}

const ALWAYS_FORBIDDEN = ['brokerConfigPath', 'rocketmqHome', 'configBlackList']

function valueNamed(values: ConfigValues, name: string): unknown {
  return (values as unknown as Record<string, unknown>)[name]
}

/**
 * Configuration of a running broker: all values by RocketMQ's names, and the settings compiled from
 * them.
 */
export class LiveConfig {
  readonly values: ConfigValues
  settings: Settings
  /** Reads the entries again as the next start would; null if that is impossible. */
  reread: (() => Promise<Iterable<readonly [string, string]>>) | null = null
  /** Unknown names in the file. */
  readonly unknown: readonly string[]
  /** Keys without effect that the file sets to a value other than the default. */
  readonly withoutEffect: readonly string[]
  /** Numbers in the file that were out of range, with the value used instead. */
  readonly limited: ParsedConfig<ConfigValues>['limited']
  /** Number of changes since the start, and time of the last one; part of a DataVersion. */
  readonly version: { counter: number; timestampMs: number }
  /**
   * File read by the launcher (`brokerConfigPath` of `defaults`); null for a broker without one.
   */
  readonly file: ConfigFile | null
  /** Whether `brokerName` has the default of a single broker. */
  readonly isNamedAfterHost: boolean
  readonly #platform: Platform
  /** `values`, except for changes that wait for a restart, such as port and directories. */
  readonly #inEffect: ConfigValues
  /** `#inEffect` without the values that the broker has chosen for itself. */
  readonly #configured: ConfigValues
  #shared: string | null = null
  readonly #defaults: Partial<ConfigValues>
  /** The file as it was at the start. */
  readonly #atStart: ParsedConfig<ConfigValues>
  readonly #listeners: ConfigListener[] = []

  /** `entries` is the properties file; `defaults` are the launcher's. Throws ConfigError. */
  constructor(
    entries: Iterable<readonly [string, string]>,
    defaults: Partial<ConfigValues>,
    platform: Platform
  ) {
    this.#defaults = { ...memoryDefaults(platform), ...defaults }
    const parsed = parseConfig(entries, this.#defaults)
    this.#atStart = parsed
    this.values = { ...parsed.values }
    this.#configured = { ...parsed.values }
    this.unknown = parsed.unknown
    this.withoutEffect = parsed.withoutEffect
    this.limited = parsed.limited
    this.#platform = platform
    this.file =
      defaults.brokerConfigPath === undefined
        ? null
        : new ConfigFile(defaults.brokerConfigPath, platform.disk)
    this.settings = compileSettings(this.values, platform)
    this.isNamedAfterHost = this.values.brokerName === '' && this.settings.part !== 'member'
    this.values.brokerName = this.settings.brokerName
    this.values.brokerIP1 = this.settings.publicHost
    this.values.brokerIP2 = this.settings.haHost
    this.values.storePathCommitLog = this.settings.logDirectory
    this.#inEffect = { ...this.values }
    this.version = { counter: 0, timestampMs: platform.clock.wallMs() }
  }

  /** The settings in effect that decide about clients on other machines. */
  get exposure(): Exposure {
    return exposureOf(this.#configured, this.settings)
  }

  /** The settings in effect that the members of a group compare. */
  get shared(): string {
    this.#shared ??= sharedSettings(this.#inEffect, this.#platform.tls)
    return this.#shared
  }

  /**
   * Resolves to the configuration of the next start, and its keys that were changed and are not in
   * effect. Rejects with ConfigError if the file has become invalid.
   */
  async configured(): Promise<ParsedConfig<ConfigValues> & { readonly pending: string[] }> {
    // A file may be deleted after the start, as temporary ones are.
    const entries = await this.reread?.().catch((error: unknown) => {
      if (error instanceof ConfigError) throw error
      return null
    })
    const parsed = entries
      ? parseConfig(entries, this.#defaults)
      : { ...this.#atStart, values: this.values }
    const pending = Object.entries(parsed.values).flatMap(([name, value]) => {
      const isKnown = [this.#atStart.values, this.#inEffect].some(
        values => valueNamed(values, name) === value
      )
      return !isKnown && ['now', 'start'].includes(keySpec(name)!.effect) ? name : []
    })
    return { ...parsed, pending }
  }

  /** Replaces the host's name, which a new container changes. Call it before the start. */
  keepName(brokerName: string): void {
    if (!this.isNamedAfterHost) return
    this.values.brokerName = this.#inEffect.brokerName = brokerName
    this.settings = { ...this.settings, brokerName }
    this.#shared = null
  }

  /** Calls the listener after each change with the keys that are in effect now. */
  onChange(listener: ConfigListener): void {
    this.#listeners.push(listener)
  }

  /**
   * Changes values at run time (request 25), all or none. Throws ConfigForbiddenError for a key on
   * the black list, ConfigError for a value that is invalid or contradicts others.
   */
  update(entries: Iterable<readonly [string, string]>): ConfigUpdate {
    const changes: [string, boolean | number | string][] = []
    const result: ConfigUpdate = {
      applied: [],
      atNextStart: [],
      atFirstStart: [],
      withoutEffect: [],
      unknown: [],
      changed: new Map()
    }
    const problems: string[] = []
    const forbidden = [...ALWAYS_FORBIDDEN, ...this.values.configBlackList.split(';')]
    for (const [name, text] of entries) {
      if (forbidden.includes(name)) throw new ConfigForbiddenError(name)
      const spec = specOf(name, this.settings.tiered !== null)
      if (spec === undefined) {
        result.unknown.push(name)
        continue
      }
      const parsed = parseValue(name, spec, text)
      if ('problem' in parsed) {
        problems.push(parsed.problem)
        continue
      }
      if (spec.effect === 'start' && valueNamed(this.#inEffect, name) !== parsed.value)
        result.atNextStart.push(name)
      if (valueNamed(this.values, name) === parsed.value) continue
      changes.push([name, parsed.value])
      result.changed.set(name, String(parsed.value))
      if (spec.effect === 'now') result.applied.push(name)
      else if (spec.effect === 'first') result.atFirstStart.push(name)
      else if (isWithoutEffect(spec, parsed.value)) result.withoutEffect.push(name)
    }
    const host = result.changed.get('brokerIP1') ?? ''
    if (!isHost(host))
      problems.push(`brokerIP1 = ${host}: use an IP address or a host name, without a port`)
    if (problems.length > 0) throw new ConfigError(problems)
    if (changes.length === 0) return result
    if (result.changed.has('listenPort') && !result.changed.has('formerListenPort')) {
      const former = this.values.formerListenPort || this.values.listenPort
      const kept = result.changed.get('listenPort') === String(former) ? 0 : former
      changes.push(['formerListenPort', kept])
      result.changed.set('formerListenPort', String(kept))
      this.#inEffect.formerListenPort = this.#configured.formerListenPort = kept
    }
    this.#apply(changes)
    if (result.applied.length > 0) for (const listener of this.#listeners) listener(result.applied)
    return result
  }

  #apply(changes: readonly [string, boolean | number | string][]): void {
    const next = { ...this.values, ...Object.fromEntries(changes) } as ConfigValues
    // All values must be valid together, including those for the next start.
    compileSettings(next, this.#platform)
    Object.assign(this.values, next)
    const live = changes.filter(([name]) => keySpec(name)?.effect === 'now')
    for (const values of [this.#inEffect, this.#configured])
      Object.assign(values, Object.fromEntries(live))
    // These derive from `brokerIP1`, `listenPort` and `brokerName`, but stay until a restart.
    const { peers, httpPort, internalHost, raftGroup } = this.settings
    this.settings = {
      ...compileSettings(this.#inEffect, this.#platform),
      peers,
      httpPort,
      internalHost,
      raftGroup
    }
    this.#shared = null
    this.version.counter++
    this.version.timestampMs = this.#platform.clock.wallMs()
  }

  /**
   * Returns `key=value` lines of all keys, sorted by name, as in GET_BROKER_CONFIG (26). `shown`
   * replaces values, such as the current role.
   */
  lines(shown: Readonly<Record<string, string>> = {}): string {
    return Object.keys(this.values)
      .sort(compareText)
      .map(name => `${name}=${shownValue(name, shown[name] ?? valueNamed(this.values, name))}\n`)
      .join('')
  }
}
