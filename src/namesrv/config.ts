import { listenHostOf } from '../platform/index.ts'
import {
  ascii,
  booleanKey,
  ConfigError,
  INITIAL_USER_KEYS,
  type InitialUser,
  initialUsers,
  intKey,
  isWithoutEffect,
  type KeySpec,
  type Keys,
  nettyKeys,
  type ParsedConfig,
  parseEntries,
  parseValue,
  passwordKey,
  pathKey,
  protecting,
  stringKey,
  type ValuesOf
} from '../protocol/index.ts'

const NO_CONTROLLER = 'Groups elect their leaders themselves.'

/**
 * RocketMQ's keys of a name server (`NamesrvConfig`, `NettyServerConfig`), for the file and for
 * UPDATE_NAMESRV_CONFIG.
 */
export const namesrvKeys = {
  ...nettyKeys,
  listenPort: intKey(9_876, 'start', 'Port; 0 takes a free one.', 0, 65_535),
  serverChannelMaxIdleTimeSeconds: intKey(
    120,
    'start',
    'An idle connection is closed after this time, s.',
    1,
    86_400
  ),
  rocketmqHome: pathKey('', 'start', 'Parent of bin and conf.'),
  kvConfigPath: pathKey('', 'start', 'File of the KV table.'),
  configStorePath: pathKey('', 'start', 'File to which changed settings are written.'),
  configBlackList: protecting(
    stringKey(
      'configBlackList;configStorePath;kvConfigPath',
      'start',
      'Keys that may not be changed over the network.'
    )
  ),
  initAuthenticationUser: passwordKey(
    'start',
    'If set, changes require an account: {"username":"…","password":"…"}.'
  ),
  innerClientAuthenticationCredentials: ascii(
    passwordKey(
      'start',
      'A second account, which brokers use to register: {"accessKey":"…","secretKey":"…"}.'
    )
  ),
  productEnvName: stringKey('center', 'none', 'Nothing reads it.'),
  clusterTest: booleanKey(false, 'missing', 'Routes of other environments are not looked up.'),
  orderMessageEnable: booleanKey(false, 'now', 'Routes include the queues of ordered topics.'),
  returnOrderTopicConfigToBroker: booleanKey(true, 'now', 'Brokers get them when they register.'),
  scanNotActiveBrokerInterval: intKey(
    5_000,
    'now',
    'Interval between scans for inactive brokers, ms.',
    100,
    3_600_000
  ),
  supportActingMaster: booleanKey(false, 'now', 'A slave acts as master while the master is down.'),
  enableAllTopicList: booleanKey(true, 'now', 'The list of all topics may be queried.'),
  enableTopicList: booleanKey(true, 'now', 'Other lists of topics may be queried.'),
  needWaitForService: booleanKey(false, 'now', 'Routes are served only after a startup delay.'),
  waitSecondsForService: intKey(
    45,
    'now',
    'That delay, s. Also the longest wait for a first broker before topics are reported as missing.',
    0,
    3_600
  ),
  deleteTopicWithBrokerRegistration: booleanKey(
    false,
    'now',
    'Topics that a broker no longer registers are removed.'
  ),
  notifyMinBrokerIdChanged: booleanKey(false, 'missing', NO_CONTROLLER),
  enableControllerInNamesrv: booleanKey(false, 'missing', NO_CONTROLLER),
  clientRequestThreadPoolNums: intKey(8, 'none', 'There are no such threads here.'),
  clientRequestThreadPoolQueueCapacity: intKey(50_000, 'none', 'There is no such queue here.'),
  defaultThreadPoolNums: intKey(16, 'none', 'There are no such threads here.'),
  defaultThreadPoolQueueCapacity: intKey(10_000, 'none', 'There is no such queue here.'),
  unRegisterBrokerQueueCapacity: intKey(3_000, 'none', 'There is no such queue here.')
} as const satisfies Keys

const specs = new Map<string, KeySpec>(Object.entries(namesrvKeys))

/** Keys that may not be changed over the network, regardless of `configBlackList`. */
const FIXED_KEYS: readonly string[] = [
  ...INITIAL_USER_KEYS,
  'listenPort',
  'bindAddress',
  'configBlackList',
  'configStorePath',
  'kvConfigPath',
  'rocketmqHome'
]

export interface NamesrvHome {
  /** The user's home directory, below which the default paths are. */
  userHome: string
  /** ROCKETMQ_HOME; empty if not set. */
  rocketmqHome: string
  /** File of the entries. Changes are written back to it. */
  configFile?: string | undefined
}

/** Returns the file of the KV table for a name server without `kvConfigPath`. */
export function defaultKvConfigPath(userHome: string): string {
  return `${userHome}/namesrv/kvConfig.json`
}

/** Configuration of one name server. `update` changes it at run time. */
export class NamesrvConfig {
  /** All values by RocketMQ's names, in RocketMQ's units. */
  readonly values: ValuesOf<typeof namesrvKeys>
  /** Warnings about keys in the file that do not have the same effect as in RocketMQ. */
  readonly warnings: readonly string[]
  /** Keys of the file that have no effect here, and need none. */
  readonly keysWithoutEffect: readonly string[]
  /** Accounts that may change routes and settings; if there are none, anyone may. */
  readonly users: readonly InitialUser[]

  private constructor(home: NamesrvHome, parsed: ParsedConfig<ReadonlyMap<string, unknown>>) {
    this.values = {
      ...Object.fromEntries([...specs].map(([key, spec]) => [key, spec.default])),
      rocketmqHome: home.rocketmqHome,
      kvConfigPath: defaultKvConfigPath(home.userHome),
      configStorePath: home.configFile ?? `${home.userHome}/namesrv/namesrv.properties`,
      ...Object.fromEntries(parsed.values)
    } as ValuesOf<typeof namesrvKeys>
    const problems: string[] = []
    this.users = initialUsers(this.values, problems)
    if (problems.length > 0) throw new ConfigError(problems)
    const isMissing = (key: string): boolean => specs.get(key)?.effect === 'missing'
    this.warnings = [
      ...parsed.unknown.map(key => `LMQ7016: Unknown key in the configuration: ${key}`),
      ...parsed.withoutEffect
        .filter(isMissing)
        .map(key => `LMQ7017: Not supported: ${key}. ${specs.get(key)?.doc}`),
      ...parsed.limited.map(
        ({ name, text, taken }) => `LMQ7018: ${name} = ${text} is out of range: ${taken} is used`
      )
    ]
    this.keysWithoutEffect = parsed.withoutEffect.filter(key => !isMissing(key))
  }

  /** Parses entries of a properties file. Throws ConfigError with all invalid values. */
  static parse(entries: ReadonlyMap<string, string>, home: NamesrvHome): NamesrvConfig {
    return new NamesrvConfig(
      home,
      parseEntries(entries, name => specs.get(name))
    )
  }

  /** undefined for all addresses. */
  get bindAddress(): string | undefined {
    return listenHostOf(this.values.bindAddress)
  }

  /**
   * Delay after startup during which route requests are rejected, so that brokers can register
   * first, ms; 0 for none.
   */
  get serviceDelayMs(): number {
    const { needWaitForService, waitSecondsForService } = this.values
    return needWaitForService ? waitSecondsForService * 1_000 : 0
  }

  /** Returns the first key that may not be changed over the network; null if all may. */
  forbiddenKey(entries: ReadonlyMap<string, string>): string | null {
    const listed = this.values.configBlackList.split(';')
    return [...entries.keys()].find(key => FIXED_KEYS.includes(key) || listed.includes(key)) ?? null
  }

  /**
   * Changes all entries or none. Throws ConfigError for invalid values. Returns the keys whose
   * change is not in effect yet.
   */
  update(entries: ReadonlyMap<string, string>): {
    unknownKeys: readonly string[]
    keysWithoutEffect: readonly string[]
    keysAtStart: readonly string[]
  } {
    const unknownKeys: string[] = []
    const keysWithoutEffect: string[] = []
    const keysAtStart: string[] = []
    const changes: Record<string, unknown> = {}
    const problems: string[] = []
    for (const [name, text] of entries) {
      const spec = specs.get(name)
      const parsed = spec === undefined ? null : parseValue(name, spec, text)
      if (spec === undefined || parsed === null) unknownKeys.push(name)
      else if ('problem' in parsed) problems.push(parsed.problem)
      else {
        changes[name] = parsed.value
        if (isWithoutEffect(spec, parsed.value)) keysWithoutEffect.push(name)
        if (spec.effect === 'start') keysAtStart.push(name)
      }
    }
    if (problems.length > 0) throw new ConfigError(problems)
    Object.assign(this.values, changes)
    return { unknownKeys, keysWithoutEffect, keysAtStart }
  }

  /** As `entries`, with `***` for secrets. */
  shownEntries(): Map<string, string> {
    const entries = this.entries()
    for (const key of INITIAL_USER_KEYS) if (entries.get(key) !== '') entries.set(key, '***')
    return entries
  }

  /** Returns all keys and values as text, in the format of the file. */
  entries(): Map<string, string> {
    return new Map(Object.entries(this.values).map(([key, value]) => [key, String(value)]))
  }
}
