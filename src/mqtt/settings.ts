import { z } from 'zod'
import { gatewaySettingsSchema, parseSettings, portSetting } from '../gateway/index.ts'
import { NEVER_SECONDS } from './sessions/session.ts'

const intSetting = (min: number, max: number) => z.coerce.number().int().min(min).max(max)

/** Keys of `conf/mqtt.conf`. */
const settingsSchema = gatewaySettingsSchema.extend({
  /** Port for MQTT over TCP. */
  mqttPort: portSetting.default(1_883),
  /** Accepts TLS only. The other ports accept both TLS and plaintext. */
  mqttTlsPort: portSetting.default(8_883),
  /** Port for MQTT over WebSocket. */
  mqttWebSocketPort: portSetting.default(8_083),
  /** Largest packet in bytes. Brokers store messages up to their `maxMessageSize`. */
  packetBytesMax: intSetting(1_024, 0xfff_ffff).default(4 * 1024 * 1024),
  /** Number of unacknowledged QoS 1 and 2 messages that a client may send. */
  receiveMaximum: intSetting(1, 65_535).default(1_000),
  /**
   * Topic aliases that a client may send. Paho's clients repeat messages with aliases of their
   * former connection (paho.mqtt.java 1.2.5), and are rejected again and again.
   */
  topicAliasMaximum: intSetting(0, 65_535).default(0),
  /** Longest keep alive granted to MQTT 5 clients; 0 grants whatever they request. */
  keepAliveMaxSeconds: intSetting(0, 65_535).default(0),
  /** Time after which any session ends without a connection. Default: never. */
  sessionExpiryMaxSeconds: intSetting(0, NEVER_SECONDS).default(NEVER_SECONDS),
  /** Topic filters that clients may not subscribe to, separated by commas. */
  forbiddenFilters: z
    .string()
    .default('')
    .transform(text => text.split(',').filter(filter => filter !== ''))
})

export type MqttSettings = z.output<typeof settingsSchema>

/** Parses the file. Throws an Error for an invalid value. */
export function parseMqttSettings(text: string): {
  settings: MqttSettings
  /** Keys without an effect. */
  ignored: readonly string[]
} {
  const { settings, others } = parseSettings(settingsSchema, text)
  return { settings, ignored: others.map(([key]) => key) }
}
