import { AnyBroker, ClientInstance, resolveOptions } from '../client/parts.ts'
import type { Logger, Platform } from '../platform/index.ts'
import { AccessCheck } from './access.ts'

export interface GatewayBackendOptions {
  readonly nameServers: string
  readonly platform: Platform
  readonly logger: Logger
  readonly settings: {
    /** The gateway's own account. Without one, brokers have no access control. */
    readonly accessKey?: string | undefined
    readonly secretKey?: string | undefined
  }
}

/**
 * Returns a gateway's client of the brokers, and their check of its clients; null if they have
 * none.
 */
export function gatewayBackend({ settings, ...options }: GatewayBackendOptions): {
  readonly backend: ClientInstance
  readonly check: AccessCheck | null
} {
  const { accessKey, secretKey } = settings
  const credentials =
    accessKey === undefined || secretKey === undefined ? {} : { accessKey, secretKey }
  const resolved = resolveOptions({ ...options, ...credentials })
  const backend = new ClientInstance(resolved, { producerGroups: [], consumer: null })
  const check =
    accessKey === undefined ? null : new AccessCheck(new AnyBroker(backend), options.platform.clock)
  return { backend, check }
}
