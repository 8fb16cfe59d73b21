import type { Clients, ClientsContext } from './clients/clients.ts'

/** State that the handlers share. */
export interface ProxyContext extends ClientsContext {
  readonly clients: Clients
}
