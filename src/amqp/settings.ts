import {
  type GatewaySettings,
  gatewayKeys,
  gatewaySettingsOf,
  itemsOf,
  portKey
} from '../gateway/index.ts'
import {
  ConfigError,
  intKey,
  type Keys,
  parseKeys,
  readSettings,
  stringKey,
  type ValuesOf
} from '../protocol/index.ts'
import { addressOf } from './addresses.ts'

const ADDRESS = /^(.+):(\d+)$/
/** Prefix of the keys with the redelivery delays of one queue or topic. */
const PAUSES_KEY_PREFIX = 'redeliveryPausesMs.'
const DAY_MS = 86_400_000

/** Keys of `conf/amqp.conf`. */
export const amqpKeys = {
  ...gatewayKeys,
  amqpPort: portKey(5_672, 'Accepts connections with and without TLS.'),
  messageBytesMax: intKey(4 * 1024 * 1024, 'start', 'Largest message in bytes.', 1_024),
  redeliveryPausesMs: stringKey(
    '0,1000,2000,4000,8000,15000,30000,60000',
    'start',
    'Delays after the first, second, … failed delivery; the last one applies to all later ones.'
  ),
  gateways: stringKey(
    '',
    'start',
    'Gateways that are advertised to clients with a failover: URL, as HOST:PORT, separated by commas.'
  )
} as const satisfies Keys

export type AmqpSettings = GatewaySettings &
  Omit<ValuesOf<typeof amqpKeys>, keyof GatewaySettings | 'redeliveryPausesMs' | 'gateways'> & {
    readonly redeliveryPausesMs: readonly number[]
    readonly gateways: readonly { readonly host: string; readonly port: number }[]
    /** Replaces `redeliveryPausesMs`, by RocketMQ topic. */
    readonly pausesMsByTopic: ReadonlyMap<string, readonly number[]>
  }

/**
 * Parses the file.
 * @throws ConfigError for invalid lines or values.
 */
export function parseAmqpSettings(text: string): {
  settings: AmqpSettings
  /** Keys without an effect. */
  ignored: readonly string[]
} {
  const entries = readSettings(text, amqpKeys)
  const parsed = parseKeys(entries, amqpKeys)
  const { values, unknown } = parsed
  const pausesMsByTopic = new Map<string, readonly number[]>()
  for (const key of unknown.filter(name => name.startsWith(PAUSES_KEY_PREFIX))) {
    const address = addressOf(key.slice(PAUSES_KEY_PREFIX.length), null)
    if (typeof address === 'string') throw new ConfigError([`${key}: ${address}`])
    pausesMsByTopic.set(address.rocketTopic, pausesOf(key, entries.get(key)!))
  }
  const settings = {
    ...values,
    ...gatewaySettingsOf(parsed),
    redeliveryPausesMs: pausesOf('redeliveryPausesMs', values.redeliveryPausesMs),
    gateways: itemsOf(values.gateways).map(gatewayOf),
    pausesMsByTopic
  }
  return { settings, ignored: unknown.filter(name => !name.startsWith(PAUSES_KEY_PREFIX)) }
}

function pausesOf(key: string, text: string): number[] {
  const pauses = text.split(',').map(Number)
  if (pauses.every(ms => Number.isInteger(ms) && ms >= 0 && ms <= DAY_MS)) return pauses
  throw new ConfigError([
    `${key} = ${text}: use whole numbers from 0 to ${DAY_MS}, separated by commas`
  ])
}

function gatewayOf(address: string): { host: string; port: number } {
  const [, host, port] = ADDRESS.exec(address) ?? []
  if (host === undefined) throw new ConfigError([`gateways: ${address} is not HOST:PORT`])
  return { host, port: Number(port) }
}
