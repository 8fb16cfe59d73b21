import {
  BoundedLogger,
  createRealPlatform,
  environment,
  type LogFields,
  type Logger,
  type Platform,
  silentLogger,
  TLS_DEFAULTS,
  type TlsFiles,
  type TlsSettings
} from '../platform/index.ts'
import { type Credentials, isLiteTopicName } from '../protocol/index.ts'
import { badArgument } from './errors.ts'
import { consoleLogger, notifyingLogger } from './loggers.ts'

const NAME_SERVER_PORT = 9876
const LOCAL_NAME_SERVER = `127.0.0.1:${NAME_SERVER_PORT}`

/** Options of every client. Durations are in ms. */
export interface ClientOptions {
  /**
   * `host:port` of the name servers, as a list or separated by `;`. The port defaults to 9876.
   * Default: the environment variable NAMESRV_ADDR, else a name server on this machine.
   */
  nameServers?: string | readonly string[]
  /** Clock, network, disk and random numbers. Default: the real ones. */
  platform?: Platform
  /**
   * `true` encrypts connections, and requires a certificate that names the server, from an
   * authority that Node.js knows. `trustCertPath` replaces those authorities; under a private one,
   * any name is accepted. `verifiesPeer: false` accepts any certificate. Ignored if `platform` is
   * given. Default false.
   */
  tls?: boolean | Partial<TlsFiles>
  /** Signs requests, together with `secretKey`, for brokers with `aclEnable=true`. Default none. */
  accessKey?: string
  secretKey?: string
  /** Token of a temporary account, in addition to its keys. Default none. */
  securityToken?: string
  /**
   * The person or service for whom this account acts; the audit trail shows it. If this account is
   * an operator and that one is an account too, the quotas of that one apply. Default none.
   */
  onBehalfOf?: string
  /**
   * Default: warnings and errors go to the console, unless `onError` or `platform` is given.
   */
  logger?: Logger
  /**
   * Called with every problem that no rejected promise reports, such as a listener that throws or a
   * broker that is unreachable for over 10 s. `fields` identify where it happened.
   */
  onError?: (error: Error, fields: LogFields) => void
  /** Second part of the client id `<ip>@<instanceName>`. Default: unique for every client. */
  instanceName?: string
  /** Header encoding of requests. Servers accept both. Default JSON. */
  serialization?: 'JSON' | 'ROCKETMQ'
  /**
   * Namespace: on the servers, topics and groups are named `<namespace>%<name>`, as by RocketMQ's
   * clients. The API uses plain names. Default none.
   */
  namespace?: string
  /**
   * `true` records sends and deliveries in RocketMQ's trace topic, which brokers with
   * `traceTopicEnable=true` have; or name a topic of your own. Default false.
   */
  trace?: boolean | { readonly topic: string }
  /**
   * Timeout of short calls to name servers and brokers, ms. Default 3000; for an `Admin` 5000, and
   * 65000 for changes, which wait for the group's disks.
   */
  callTimeoutMs?: number
  /** Interval between route updates, ms. A failing server causes one at once. Default 30000. */
  routePollIntervalMs?: number
  /**
   * Interval between heartbeats, ms. Brokers evict a client after 120 s without one. Default 30000.
   */
  heartbeatIntervalMs?: number
}

/** Options that only the console passes to its clients. */
export interface ConsoleClientOptions extends ClientOptions {
  /** Hides the other clusters of the name servers. */
  onlyCluster?: string | undefined
}

/** `ClientOptions` with all defaults filled in. */
export interface ResolvedOptions {
  readonly nameServers: readonly string[]
  readonly platform: Platform
  /** null if requests are not signed. */
  readonly credentials: Credentials | null
  /** The user that all requests name; empty for none. */
  readonly user: string
  /** Whether named users must be accounts of the brokers, as those of a proxy or gateway. */
  readonly actsForAccounts?: boolean
  readonly onlyCluster?: string | undefined
  /** Also passes warnings and errors to `onError`. */
  readonly logger: Logger
  /** The same without `onError`. */
  readonly quietLogger: Logger
  readonly onError: ((error: Error, fields: LogFields) => void) | null
  readonly instanceName: string | null
  readonly binaryHeaders: boolean
  /** Empty if there is none. */
  readonly namespace: string
  /** null if tracing is off. A null topic means RocketMQ's own. */
  readonly trace: { readonly topic: string | null } | null
  readonly callTimeoutMs: number
  /** Timeout of the requests that wait for a commit, ms; null if they have no longer one. */
  readonly writeTimeoutMs: number | null
  /** Whether a request's timeout begins after the first lookup of its host, as it has no retry. */
  readonly awaitsLookups?: boolean
  readonly routePollIntervalMs: number
  readonly heartbeatIntervalMs: number
}

export function resolveOptions(options: ConsoleClientOptions): ResolvedOptions {
  const { onError } = options
  if (onError !== undefined) checkFunction('onError', onError)
  const platform = options.platform ?? createRealPlatform(resolveTls(options.tls))
  const isQuiet = onError !== undefined || options.platform !== undefined
  const standard = isQuiet ? silentLogger : new BoundedLogger(consoleLogger, platform.clock)
  const logger = options.logger ?? standard
  return {
    nameServers: parseNameServers(
      options.nameServers ?? (environment('NAMESRV_ADDR') || LOCAL_NAME_SERVER)
    ),
    platform,
    credentials: resolveCredentials(options),
    user: options.onBehalfOf ?? '',
    onlyCluster: options.onlyCluster,
    logger: onError === undefined ? logger : notifyingLogger(logger, onError),
    quietLogger: logger,
    onError: onError ?? null,
    instanceName: options.instanceName ?? null,
    binaryHeaders: options.serialization === 'ROCKETMQ',
    namespace: resolveNamespace(options.namespace),
    trace: resolveTrace(options.trace),
    callTimeoutMs: positive('callTimeoutMs', options.callTimeoutMs, 3_000),
    writeTimeoutMs: null,
    routePollIntervalMs: positive('routePollIntervalMs', options.routePollIntervalMs, 30_000),
    heartbeatIntervalMs: positive('heartbeatIntervalMs', options.heartbeatIntervalMs, 30_000)
  }
}

function resolveTls(tls: ClientOptions['tls'] = false): TlsSettings {
  if (tls === false) return TLS_DEFAULTS
  const files = tls === true ? {} : tls
  const client = { ...TLS_DEFAULTS.client, ...files, verifiesPeer: files.verifiesPeer !== false }
  const trustSettings = { authority: 'tls.trustCertPath', optOut: 'tls.verifiesPeer to false' }
  return { ...TLS_DEFAULTS, connects: true, testMode: false, client, trustSettings }
}

function resolveCredentials(options: ClientOptions): Credentials | null {
  const { accessKey = '', secretKey = '', securityToken } = options
  if (accessKey === '' && secretKey === '' && securityToken === undefined) return null
  if (accessKey === '' || secretKey === '')
    throw badArgument(
      'requests are signed with both accessKey and secretKey, one of them is missing'
    )
  return { accessKey, secretKey, securityToken }
}

function resolveNamespace(namespace = ''): string {
  if (namespace !== '' && (!NAME.test(namespace) || namespace.includes('%'))) {
    throw badArgument(`the namespace "${namespace}" has characters outside [|a-zA-Z0-9_-]`)
  }
  return namespace
}

function resolveTrace(trace: ClientOptions['trace']): ResolvedOptions['trace'] {
  if (trace === undefined || trace === false) return null
  if (trace === true) return { topic: null }
  checkTopic(trace.topic)
  return { topic: trace.topic }
}

/**
 * Parses `a:9876;b:9876`, or a list of such strings. The port defaults to 9876.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` if there is no address, or one is not of the form
 *   `host:port`.
 */
export function parseNameServers(provided: string | readonly string[]): readonly string[] {
  const texts: readonly unknown[] = typeof provided === 'string' ? [provided] : provided
  if (!Array.isArray(texts) || texts.some(text => typeof text !== 'string'))
    throw badArgument('nameServers must be a string such as "host:9876", or a list of them')
  const addresses = (texts as readonly string[])
    .flatMap(text => text.split(/[;,]/))
    .map(text => text.trim())
    .filter(address => address !== '')
    .map(address => (/:[^\]]*$/.test(address) ? address : `${address}:${NAME_SERVER_PORT}`))
  if (addresses.length === 0) throw badArgument('no name server address was given')
  for (const address of addresses) {
    const port = Number(/^.+:(\d+)$/.exec(address)?.[1] ?? Number.NaN)
    if (!(port >= 1 && port <= 65_535)) {
      throw badArgument(`the name server address "${address}" is not of the form host:port`)
    }
  }
  return [...new Set(addresses)]
}

/** Throws BAD_ARGUMENT if the options are not an object. */
export function checkOptions(options: unknown): void {
  // Without `!== null`: findings/webpack-5-inverts-object-check.sh
  if (!options || typeof options !== 'object')
    throw badArgument("options are missing: pass an object such as { group: 'my_group' }")
}

/** Throws BAD_ARGUMENT for anything but a function. */
export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== 'function') throw badArgument(`${name} must be a function`)
}

/**
 * Checks a setting that must be a finite number of at least 1. Returns `fallback` if it is
 * undefined.
 */
export function positive(name: string, value: number | undefined, fallback: number): number {
  if (value === undefined) return fallback
  if (!Number.isFinite(value) || value < 1)
    throw badArgument(`${name} must be 1 or more, not ${value}`)
  return value
}

/** Checks a setting that must be an integer of at least `min`. */
export function integer(
  name: string,
  value: number | undefined,
  fallback: number,
  min: number
): number {
  if (value === undefined) return fallback
  if (!Number.isSafeInteger(value) || value < min) {
    throw badArgument(`${name} must be an integer of at least ${min}, not ${value}`)
  }
  return value
}

const NAME = /^[%|a-zA-Z0-9_-]+$/

/** Throws BAD_ARGUMENT for an invalid topic name (`Validators.checkTopic`). */
export function checkTopic(topic: string): void {
  if (typeof topic !== 'string')
    throw badArgument(`the topic must be a string, not ${typeof topic}`)
  if (topic === '') throw badArgument('the topic is empty')
  if (topic.length > 127) throw badArgument('the topic is longer than 127 characters')
  if (!NAME.test(topic))
    throw badArgument(`the topic "${topic}" has characters outside [%|a-zA-Z0-9_-]`)
}

/** Throws BAD_ARGUMENT for anything but the name of a lite topic. */
export function checkLiteTopic(name: string): void {
  if (typeof name === 'string' && isLiteTopicName(name)) return
  throw badArgument(`"${name}" is not a valid lite topic name: use up to 64 of a-z A-Z 0-9 - _`)
}

/** Throws BAD_ARGUMENT for an invalid group name (`Validators.checkGroup`). */
export function checkGroup(group: string): void {
  if (typeof group !== 'string') throw badArgument('the option group is missing: name the group')
  if (group === '') throw badArgument('the group is empty')
  if (group.length > 255) throw badArgument('the group is longer than 255 characters')
  if (!NAME.test(group))
    throw badArgument(`the group "${group}" has characters outside [%|a-zA-Z0-9_-]`)
}
