import { z } from 'zod'
import { gatewaySettingsSchema, parseSettings, portSetting } from '../gateway/index.ts'
import { addressOf } from './addresses.ts'

const ADDRESS = /^(.+):(\d+)$/
/** Prefix of the keys with the redelivery delays of one queue or topic. */
const PAUSES_KEY_PREFIX = 'redeliveryPausesMs.'
const DAY_MS = 86_400_000

const pauses = z
  .string()
  .transform(text => text.split(',').map(Number))
  .pipe(z.array(z.number().int().min(0).max(DAY_MS)))

/** Keys of `conf/amqp.conf`. */
const settingsSchema = gatewaySettingsSchema.extend({
  /** Accepts connections with and without TLS. */
  amqpPort: portSetting.default(5_672),
  /** Largest message in bytes. */
  messageBytesMax: z.coerce
    .number()
    .int()
    .min(1_024)
    .max(0x7fff_ffff)
    .default(4 * 1024 * 1024),
  /** Delays after the first, second, … failed delivery; the last one applies to all later ones. */
  redeliveryPausesMs: pauses.default([0, 1_000, 2_000, 4_000, 8_000, 15_000, 30_000, 60_000]),
  /**
   * Gateways that are advertised to clients with a `failover:` URL: `HOST:PORT`, separated by
   * commas.
   */
  gateways: z
    .string()
    .default('')
    .transform((text, context) =>
      text
        .split(',')
        .filter(each => each !== '')
        .map(each => {
          const [, host, portText] = ADDRESS.exec(each.trim()) ?? []
          if (host === undefined)
            context.addIssue({ code: 'custom', message: `${each} is not HOST:PORT` })
          return { host: host ?? '', port: Number(portText) }
        })
    )
})

export type AmqpSettings = z.output<typeof settingsSchema> & {
  /** Replaces `redeliveryPausesMs`, by RocketMQ topic. */
  readonly pausesMsByTopic: ReadonlyMap<string, readonly number[]>
}

/** Parses the file. Throws an Error for an invalid value. */
export function parseAmqpSettings(text: string): {
  settings: AmqpSettings
  /** Keys without an effect. */
  ignored: readonly string[]
} {
  const { settings, others } = parseSettings(settingsSchema, text)
  const pausesMsByTopic = new Map<string, readonly number[]>()
  const ignored: string[] = []
  for (const [key, value] of others) {
    if (!key.startsWith(PAUSES_KEY_PREFIX)) {
      ignored.push(key)
      continue
    }
    const address = addressOf(key.slice(PAUSES_KEY_PREFIX.length), null)
    if (typeof address === 'string') throw new Error(`${key}: ${address}`)
    const own = pauses.safeParse(value)
    if (!own.success) throw new Error(`${key}: ${own.error.issues[0]?.message}`)
    pausesMsByTopic.set(address.rocketTopic, own.data)
  }
  return { settings: { ...settings, pausesMsByTopic }, ignored }
}
