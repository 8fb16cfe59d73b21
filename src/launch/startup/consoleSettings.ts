import type { Disk } from '../../platform/index.ts'
import {
  booleanKey,
  inFile,
  intKey,
  type Keys,
  type ParsedKeys,
  parseKeys,
  passwordKey,
  pathKey,
  protecting,
  stringKey
} from '../../protocol/index.ts'
import { readSettingsFile } from './settingsFiles.ts'

/** Directory of the console's data, below the user's home. */
const DATA = 'rocketmq-console/data'
/** RocketMQ's dashboard 2.x has a list of name servers: one entry for each cluster. */
const LISTED_NAME_SERVERS = /^rocketmq\.config\.namesrvAddrs\[\d+\]$/

/** Keys of the console's file, with the names that RocketMQ's dashboard has for them. */
export const consoleKeys = {
  'server.address': stringKey('127.0.0.1', 'start', 'Address to listen on.'),
  // The default is that of RocketMQ's dashboard 2.x.
  'server.port': intKey(8082, 'start', 'Port to listen on.', 0, 65_535),
  'server.servlet.context-path': stringKey('', 'start', 'Path prefix of all pages.'),
  'rocketmq.config.namesrvAddr': stringKey('', 'start', 'Name servers, separated by ";".'),
  'rocketmq.config.clusterName': protecting(
    stringKey('', 'start', 'The only cluster to show and change.')
  ),
  'rocketmq.config.accessKey': protecting(
    stringKey('', 'start', 'The console’s account at the brokers.')
  ),
  'rocketmq.config.secretKey': passwordKey('start', 'The secret of that account.'),
  'rocketmq.config.useTLS': protecting(
    booleanKey(false, 'start', 'Connect to name servers and brokers with TLS.')
  ),
  'rocketmq.config.dataPath': pathKey(
    '',
    'start',
    `Directory for accounts, the audit log and chart history; default ~/${DATA}.`
  ),
  'rocketmq.config.proxyAddr': stringKey(
    '',
    'start',
    'Remoting addresses of the proxies to show, separated by ";".'
  ),
  'rocketmq.config.prometheus': stringKey('', 'start', 'Prometheus server for charts.'),
  'rocketmq.config.loginRequired': protecting(booleanKey(false, 'start', 'Users must log in.')),
  'rocketmq.config.userHeader': protecting(
    stringKey('', 'start', 'Header in which a reverse proxy passes the user name.')
  ),
  'rocketmq.config.addressHeader': protecting(
    stringKey('', 'start', 'Header in which a reverse proxy passes the client address.')
  )
} as const satisfies Keys

export interface ConsoleSettings extends ParsedKeys<typeof consoleKeys> {
  /** The values of `rocketmq.config.namesrvAddrs[0]`, `[1]` and so on. */
  readonly listedNameServers: readonly string[]
  /** Directory of the console's data. */
  readonly directory: string
}

/**
 * Reads the console's file; returns the defaults if `file` is undefined.
 * @throws ConfigError that names the file.
 */
export async function readConsoleSettings(
  disk: Disk,
  file: string | undefined,
  userHome: string
): Promise<ConsoleSettings> {
  const name = 'rocketmq.config.dataPath'
  const pathOf = (value: string | undefined): string => value || `${userHome}/${DATA}`
  const data = { name, pathOf, marker: 'audit.log', formerEncoding: 'utf8' } as const
  const entries = await readSettingsFile(disk, file, consoleKeys, data)
  const parsed = inFile(file ?? '', () => parseKeys(entries, consoleKeys))
  const listed = parsed.unknown.filter(key => LISTED_NAME_SERVERS.test(key))
  return {
    ...parsed,
    unknown: parsed.unknown.filter(key => !listed.includes(key)),
    listedNameServers: listed.flatMap(key => entries.get(key) || []),
    directory: pathOf(parsed.given(name))
  }
}
