import type { Backend } from '../client/parts.ts'
import type { Clients } from './clients/clients.ts'
import type { Metadata } from './metadata.ts'
import type { ProxySettings } from './settings.ts'

/** State that the handlers share. */
export interface ProxyContext {
  readonly settings: ProxySettings
  /** Connections to brokers and name servers that all clients share. */
  readonly backend: Backend
  readonly metadata: Metadata
  readonly clients: Clients
}
