import { BoundedMap, type Clock } from '../../platform/index.ts'
import { grpcDialectOf } from '../../protocol/index.ts'
import type { Call } from '../call.ts'
import type { Clients } from '../clients/clients.ts'
import { AddressScheme, ClientType } from '../wire/index.ts'
import type { EndpointsDraft } from './queues.ts'

const PRODUCERS_MAX = 10_000
/** Minimum time between two aliases, ms. The client gets a plain route in between, after 30 s. */
const ALIAS_INTERVAL_MS = 45_000
/** A connection to this address fails at once. */
const UNREACHABLE = { host: '255.255.255.255', port: 1 }

/**
 * Makes Python producers reopen their telemetry stream, without which no transaction check reaches
 * them. On their own they take five to ten minutes, but they open one at once for endpoints that
 * they do not know. So one of their routes spells the same endpoints differently.
 */
export class Reconnects {
  readonly #clock: Clock
  readonly #clients: Clients
  /** Monotonic time of the last alias, ms, by the id of each producer that had no stream. */
  readonly #aliasMs = new BoundedMap<string, number>(PRODUCERS_MAX)

  constructor(clock: Clock, clients: Clients) {
    this.#clock = clock
    this.#clients = clients
  }

  recordHeartbeat(call: Call, clientType: number): void {
    const { clientId } = call
    if (clientType !== ClientType.PRODUCER || !grpcDialectOf(call).reconnectsByRoute) return
    if (this.#hasStream(clientId) || this.#aliasMs.get(clientId) !== undefined) return
    this.#aliasMs.set(clientId, Number.NEGATIVE_INFINITY)
  }

  /** Returns the endpoints for one route of the client. */
  endpointsFor({ clientId }: Call, plain: EndpointsDraft): EndpointsDraft {
    const nowMs = this.#clock.monotonicMs()
    const lastMs = this.#aliasMs.get(clientId) ?? nowMs
    if (nowMs - lastMs < ALIAS_INTERVAL_MS || this.#hasStream(clientId)) return plain
    this.#aliasMs.set(clientId, nowMs)
    return aliasOf(plain)
  }

  #hasStream(clientId: string): boolean {
    return this.#clients.find(clientId)?.isConnected === true
  }
}

function aliasOf(endpoints: EndpointsDraft): EndpointsDraft {
  const { scheme, addresses = [] } = endpoints
  if (scheme === AddressScheme.IPv4)
    return addresses.length === 1
      ? { scheme: AddressScheme.DOMAIN_NAME, addresses }
      : { scheme, addresses: [...addresses, UNREACHABLE] }
  // Neither DNS nor TLS distinguishes the case of a name.
  const otherCase = (host = ''): string =>
    host === host.toUpperCase() ? host.toLowerCase() : host.toUpperCase()
  return { ...endpoints, addresses: addresses.map(one => ({ ...one, host: otherCase(one.host) })) }
}
