import { z } from 'zod'
import { parsePropertiesFile } from '../protocol/index.ts'

/** Port 0 is any free one. */
export const portSetting = z.coerce.number().int().min(0).max(65_535)

/** Settings that every gateway has. */
export const gatewaySettingsSchema = z.object({
  /** Name servers, separated by ";". The option `-n` takes precedence. Default: `NAMESRV_ADDR`. */
  namesrvAddr: z.string().optional(),
  /** The cluster to serve, if several share the name servers. Default: that of the own account. */
  rocketMQClusterName: z.string().optional(),
  /** Address to listen on; empty for all. */
  bindAddress: z.string().default(''),
  /** The gateway's own account, if brokers require one; clients are then authenticated too. */
  accessKey: z.string().optional(),
  /** Secret of `accessKey`. */
  secretKey: z.string().optional(),
  /** The secret that `secretKey` replaces, while other gateways still have it. */
  previousSecretKey: z.string().optional()
})

export type GatewaySettings = z.output<typeof gatewaySettingsSchema>

/**
 * Parses a gateway's configuration file. `others` contains the entries that the schema does not
 * define. Throws for an invalid value.
 */
export function parseSettings<Schema extends z.ZodObject>(
  schema: Schema,
  text: string
): { settings: z.output<Schema>; others: readonly (readonly [string, string])[] } {
  const { entries } = parsePropertiesFile(text)
  const others = [...entries].filter(([key]) => !Object.hasOwn(schema.shape, key))
  return { settings: validated(schema, Object.fromEntries(entries)), others }
}

/** Returns the settings with their defaults. Throws an Error that names the first invalid key. */
export function validated<Schema extends z.ZodType>(
  schema: Schema,
  raw: unknown
): z.output<Schema> {
  const read = schema.safeParse(raw)
  if (read.success) return read.data
  const [issue] = read.error.issues
  throw new Error(`${issue?.path.join('.') || 'it'}: ${issue?.message}`)
}
