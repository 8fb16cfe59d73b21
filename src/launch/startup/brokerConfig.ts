import { ChangedSettings, configKeys, LiveConfig } from '../../broker/index.ts'
import type { Platform } from '../../platform/index.ts'
import type { Environment } from './environment.ts'
import { type DataKey, readSettingsFile } from './settingsFiles.ts'

/** RocketMQ's Java system properties for a broker that are configuration keys here. */
const JAVA_KEYS: Readonly<Record<string, string>> = {
  'rocketmq.broker.diskSpaceWarningLevelRatio': 'diskSpaceWarningLevelRatio',
  'rocketmq.broker.diskSpaceCleanForciblyRatio': 'diskSpaceCleanForciblyRatio',
  'rocketmq.acl.plain.file': 'aclPlainFile'
}

/** The user's home directory at the beginning of a path. */
const HOME = /^(~|\$\{user\.home\})(?=\/|$)/

/** Properties that take effect elsewhere, or are not expected to have one in a broker. */
const OTHER_PROPERTIES = /^rocketmq\.(home\.dir|namesrv\.addr|client\..*)$/

/**
 * Returns RocketMQ's Java properties as entries of the file. Those without effect keep their names,
 * so that they are reported like unknown keys.
 */
function javaEntries(properties: ReadonlyMap<string, string>): [string, string][] {
  return [...properties]
    .filter(([name]) => /^(com\.)?rocketmq\./.test(name) && !OTHER_PROPERTIES.test(name))
    .map(([name, value]) => {
      const key = JAVA_KEYS[name]
      if (key === undefined) return [`-D${name}`, value]
      // Java properties give ratios from 0 to 1; the file uses percent.
      return [key, /Ratio$/.test(key) ? String(Math.round(Number(value) * 100)) : value]
    })
}

/**
 * Reads a broker's settings from its file, if any. `nameServers` from the command line take
 * precedence over the file's, and those over the environment's. Java's properties take precedence
 * over the file.
 * @throws ConfigError with every problem of the file.
 */
export async function openBrokerConfig(
  configFile: string | undefined,
  nameServers: string | undefined,
  environment: Environment,
  platform: Platform
): Promise<LiveConfig> {
  // Without this, the data would be in a directory named "~" below the current one.
  const withHome = (value: string): string => value.replace(HOME, () => environment.userHome)
  const defaultRoot = `${environment.userHome}/store`
  const store: DataKey = {
    name: 'storePathRootDir',
    marker: 'raft',
    pathOf: value => withHome(value ?? defaultRoot),
    formerEncoding: 'latin1'
  }
  const read = async (data?: DataKey): Promise<Map<string, string>> => {
    const entries = await readSettingsFile(platform.disk, configFile, configKeys, data)
    for (const [key, value] of entries) entries.set(key, withHome(value))
    for (const [key, value] of javaEntries(environment.javaProperties)) entries.set(key, value)
    const namesrvAddr = nameServers ?? entries.get('namesrvAddr') ?? environment.namesrvAddress
    if (namesrvAddr !== undefined) entries.set('namesrvAddr', namesrvAddr)
    return entries
  }
  const defaults = {
    rocketmqHome: environment.rocketmqHome,
    storePathRootDir: defaultRoot,
    ...(configFile === undefined ? {} : { brokerConfigPath: configFile })
  }
  const entries = await read(store)
  const ofFile = new LiveConfig(entries, defaults, platform)
  const changed = ofFile.values.keepChangedSettings
    ? await ChangedSettings.open(platform.disk, ofFile.settings.rootDirectory, entries)
    : null
  const config = changed ? new LiveConfig(changed.applyTo(entries), defaults, platform) : ofFile
  if (config.file !== null) config.file.kept = changed
  // A pipe can be read only once.
  if (configFile !== undefined && !/^\/(dev\/(fd|stdin)|proc)\b/.test(configFile))
    config.reread = changed ? async () => changed.applyTo(await read()) : read
  return config
}
