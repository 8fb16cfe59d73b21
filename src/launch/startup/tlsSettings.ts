import { readFileSync } from 'node:fs'
import { reasonOf, TLS_DEFAULTS, type TlsFiles, type TlsSettings } from '../../platform/index.ts'
import { parsePropertiesFile } from '../../protocol/index.ts'
import { javaProperties } from './javaProperties.ts'

const FILE = '/etc/rocketmq/tls.properties'
/** RocketMQ reads these two from its options only. */
const NOT_IN_FILE = new Set(['tls.server.mode', 'tls.enable'])
/** LedgerMQ's own file, below ROCKETMQ_HOME. It may have all options. */
const OWN_FILE = 'conf/tls.conf'
/** Defaults if that file exists, so that a missing line never turns a protection off. */
const STRICT: readonly [string, string][] = [
  ['tls.server.mode', 'enforcing'],
  ['tls.enable', 'true'],
  ['tls.test.mode.enable', 'false'],
  ['tls.client.authServer', 'true']
]

/**
 * Reads TLS settings as RocketMQ does (`TlsSystemConfig`): `-Dtls.…=…` among Java's options,
 * overridden by the file `tls.config.file`. Both override conf/tls.conf.
 * @throws Error that explains an invalid value.
 */
export function readTlsSettings(env: Record<string, string | undefined>): TlsSettings {
  const java = javaProperties(env)
  const home = java.get('rocketmq.home.dir') ?? env['ROCKETMQ_HOME']
  const own = home === undefined ? null : readFile(`${home}/${OWN_FILE}`, false)
  const values = new Map([...(own === null ? [] : [...STRICT, ...own]), ...java])
  const file = values.get('tls.config.file') ?? FILE
  for (const [key, value] of readFile(file, values.has('tls.config.file')) ?? [])
    if (!NOT_IN_FILE.has(key)) values.set(key, value)
  const client = filesOf(values, 'tls.client', 'authServer')
  // Servers do not verify names, so any certificate of a public authority would pass.
  if (own !== null && client.verifiesPeer && client.trustCertPath === null)
    throw new Error(`${home}/${OWN_FILE}: set tls.client.trustCertPath to the servers' authority`)
  const mode = oneOf(values, 'tls.server.mode', ['disabled', 'permissive', 'enforcing'] as const)
  return {
    mode: mode ?? TLS_DEFAULTS.mode,
    testMode: isTrue(values, 'tls.test.mode.enable') ?? TLS_DEFAULTS.testMode,
    clientCertificate:
      oneOf(values, 'tls.server.need.client.auth', ['none', 'optional', 'require'] as const) ??
      TLS_DEFAULTS.clientCertificate,
    server: filesOf(values, 'tls.server', 'authClient'),
    // Otherwise a broker could not reach its name servers or the other brokers.
    connects: isTrue(values, 'tls.enable') ?? mode === 'enforcing',
    client
  }
}

/** Returns null for a missing file that is not needed. */
function readFile(path: string, isNeeded: boolean): Iterable<[string, string]> | null {
  try {
    return parsePropertiesFile(readFileSync(path)).entries
  } catch (error) {
    if (!isNeeded && (error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw new Error(`${isNeeded ? 'tls.config.file' : path}: ${reasonOf(error)}`, { cause: error })
  }
}

function filesOf(values: Map<string, string>, side: string, verifies: string): TlsFiles {
  const text = (name: string): string | null => values.get(`${side}.${name}`)?.trim() || null
  return {
    keyPath: text('keyPath'),
    keyPassword: text('keyPassword'),
    certPath: text('certPath'),
    trustCertPath: text('trustCertPath'),
    verifiesPeer: isTrue(values, `${side}.${verifies}`) ?? false
  }
}

/** Parses a boolean like Java's parseBoolean; undefined if not set. */
function isTrue(values: Map<string, string>, key: string): boolean | undefined {
  const value = values.get(key)
  return value === undefined ? undefined : value.trim().toLowerCase() === 'true'
}

/**
 * Reads one of the allowed values and rejects any other. RocketMQ falls back to its default
 * instead, which could leave a port unprotected by accident.
 */
function oneOf<W extends string>(
  values: Map<string, string>,
  key: string,
  words: readonly W[]
): W | undefined {
  const value = values.get(key)?.trim().toLowerCase()
  if (value === undefined || value === '') return undefined
  const word = words.find(one => one === value)
  if (word === undefined) throw new Error(`${key}=${value}: use one of ${words.join(', ')}`)
  return word
}
