import { z } from 'zod'
import { validated } from '../gateway/index.ts'
import { reasonOf } from '../platform/index.ts'
import { Enforcement, parseLenientJson, tryParseJson } from '../protocol/index.ts'

/** Also accepts a string, as RocketMQ does. */
const port = z.preprocess(
  value => (typeof value === 'string' ? Number(value || Number.NaN) : value),
  z.number().int().min(0).max(65_535)
)

const whole = z.coerce.number().int()
const yesOrNo = z.union([z.boolean(), z.stringbool()])

/**
 * Keys of `conf/rmq-proxy.json` (`ProxyConfig` of 5.3.3) that have an effect here. Others are
 * reported as `ignored`.
 */
const schema = z.object({
  /** Name servers, separated by ";". The option `-n` and `NAMESRV_ADDR` take precedence. */
  namesrvAddr: z.string().optional(),
  /** The cluster to serve, if several share the name servers. Default: that of the own account. */
  rocketMQClusterName: z.string().optional(),
  /**
   * The proxy's own account, if brokers require one; clients are then authenticated too. JSON as
   * text, as in RocketMQ.
   */
  innerClientAuthenticationCredentials: z
    .string()
    .transform(text => (text.trim() === '' ? undefined : (tryParseJson(text) ?? null)))
    .pipe(
      z
        .object(
          { accessKey: z.string().min(1), secretKey: z.string().min(1) },
          'accessKey and secretKey in JSON'
        )
        .optional()
    )
    .optional(),
  /** Whether clients need a user, and its policies, even if the brokers require none. */
  authenticationEnabled: yesOrNo.default(false),
  /** Whether the policies of users are enforced even if the brokers do not require it. */
  authorizationEnabled: yesOrNo.default(false),
  /** LedgerMQ's own: whether gRPC clients that sign their local time must run in UTC. */
  signedDatesInUtc: yesOrNo.default(false),
  /** Whether a topic accepts only messages of its type. */
  enableTopicMessageTypeCheck: z.boolean().default(true),
  /** Limits of messages; 0 or less for none. */
  maxMessageSize: whole.default(4 * 1024 * 1024),
  /** Maximum number of user properties in a message; 0 or less for no limit. */
  userPropertyMaxNum: whole.default(128),
  /** Size of all property names and values, tag and keys together, bytes. */
  maxUserPropertySize: whole.default(16 * 1024),
  /** Maximum delay of a delayed message, ms; 0 or less for no limit. */
  maxDelayTimeMills: whole.default(86_400_000),
  /** LedgerMQ's own: address on which both ports are opened; empty for all. */
  bindAddress: z.string().default(''),
  /** Port for gRPC clients. */
  grpcServerPort: port.default(8081),
  /** Port for clients of the remoting protocol. */
  remotingListenPort: port.default(8080),
  /** Broker address advertised to remoting clients; empty for the address that they used. */
  remotingAccessAddr: z.string().default(''),
  /** false: both ports present the certificate of the two files below, else a self-signed one. */
  tlsTestModeEnable: yesOrNo.optional(),
  /** PEM files. */
  tlsKeyPath: z.string().optional(),
  /** PEM file with the certificate. */
  tlsCertPath: z.string().optional(),
  /** CLUSTER: the proxy runs alone. LOCAL: it runs in the process of a broker. */
  proxyMode: z
    .string()
    .transform(mode => mode.toUpperCase())
    .pipe(z.enum(['CLUSTER', 'LOCAL']))
    .default('CLUSTER')
})

export type ProxySettings = z.output<typeof schema>

/** Returns the fields of `Enforcement` for the checks that the settings require. */
export function enforcementFieldsOf(settings: ProxySettings): Readonly<Record<string, string>> {
  return {
    ...(settings.authenticationEnabled ? { [Enforcement.AUTHENTICATION]: '' } : {}),
    ...(settings.authorizationEnabled ? { [Enforcement.AUTHORIZATION]: '' } : {})
  }
}

/** Parses the file, as fastjson reads it.  Throws an Error for an invalid value. */
export function parseProxySettings(text: string): {
  settings: ProxySettings
  /** Keys without an effect. */
  ignored: readonly string[]
} {
  let parsed: unknown
  try {
    parsed = parseLenientJson(text.replace(/^\uFEFF/, ''))
  } catch (error) {
    throw new Error(`invalid JSON: ${reasonOf(error)}`, { cause: error })
  }
  const { known, ignored } = withCanonicalKeys(parsed)
  return { settings: validated(schema, known), ignored }
}

const normalizeKey = (key: string): string => key.replace(/[_-]/g, '').toLowerCase()
const names = new Map(Object.keys(schema.shape).map(name => [normalizeKey(name), name]))

/**
 * RocketMQ matches keys case-insensitively, with or without `_` and `-` (fastjson); the exact
 * spelling wins.
 */
function withCanonicalKeys(parsed: unknown): { known: unknown; ignored: readonly string[] } {
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    return { known: parsed, ignored: [] }
  const known: Record<string, unknown> = {}
  const ignored: string[] = []
  for (const [key, value] of Object.entries(parsed)) {
    if (value === null) continue
    const name = names.get(normalizeKey(key))
    if (name === undefined) ignored.push(key)
    else if (name === key || !Object.hasOwn(parsed, name)) known[name] = value
  }
  return { known, ignored }
}
