import {
  type GatewaySettings,
  gatewayKeys,
  gatewaySettingsOf,
  itemsOf,
  portKey
} from '../gateway/index.ts'
import {
  intKey,
  type Keys,
  longKey,
  parseKeys,
  protecting,
  readSettings,
  stringKey,
  type ValuesOf
} from '../protocol/index.ts'
import { NEVER_SECONDS } from './sessions/session.ts'

/** Keys of `conf/mqtt.conf`. */
export const mqttKeys = {
  ...gatewayKeys,
  mqttPort: portKey(1_883, 'Port for MQTT over TCP.'),
  mqttTlsPort: portKey(8_883, 'Accepts TLS only. The other ports accept both TLS and plaintext.'),
  mqttWebSocketPort: portKey(8_083, 'Port for MQTT over WebSocket.'),
  packetBytesMax: intKey(
    4 * 1024 * 1024,
    'start',
    'Largest packet in bytes. Brokers store messages up to their maxMessageSize.',
    1_024,
    0xfff_ffff
  ),
  receiveMaximum: intKey(
    1_000,
    'start',
    'Number of unacknowledged QoS 1 and 2 messages that a client may send.',
    1,
    65_535
  ),
  topicAliasMaximum: intKey(
    0,
    'start',
    'Topic aliases that a client may send. Paho’s clients repeat messages with aliases of their former connection (paho.mqtt.java 1.2.5), and are rejected again and again.',
    0,
    65_535
  ),
  keepAliveMaxSeconds: intKey(
    0,
    'start',
    'Longest keep alive granted to MQTT 5 clients; 0 grants whatever they request.',
    0,
    65_535
  ),
  sessionExpiryMaxSeconds: longKey(
    NEVER_SECONDS,
    'start',
    'Time after which any session ends without a connection. Default: never.',
    0,
    NEVER_SECONDS
  ),
  forbiddenFilters: protecting({
    ...stringKey(
      '',
      'start',
      'Topic filters that clients may not subscribe to, separated by commas.'
    ),
    holds: 'topicFilters'
  })
} as const satisfies Keys

export type MqttSettings = GatewaySettings &
  Omit<ValuesOf<typeof mqttKeys>, keyof GatewaySettings | 'forbiddenFilters'> & {
    readonly forbiddenFilters: readonly string[]
  }

/**
 * Parses the file.
 * @throws ConfigError with all invalid lines or values.
 */
export function parseMqttSettings(text: string): {
  settings: MqttSettings
  /** Keys without an effect. */
  ignored: readonly string[]
} {
  const parsed = parseKeys(readSettings(text, mqttKeys), mqttKeys)
  const { values, unknown } = parsed
  const forbiddenFilters = itemsOf(values.forbiddenFilters)
  return {
    settings: { ...values, ...gatewaySettingsOf(parsed), forbiddenFilters },
    ignored: unknown
  }
}
