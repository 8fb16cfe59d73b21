import {
  BoundedMap,
  type BrokerAddresses,
  type Clock,
  type Network,
  type Platform,
  settlesWithin,
  silentLogger
} from '../platform/index.ts'
import {
  type Host,
  parseHostText,
  RequestCode,
  requestOf,
  responseHeader
} from '../protocol/index.ts'
import { RemotingClient } from './client.ts'

const BROKERS_MAX = 10_000
/** Time after which the second address of a broker is tried too, ms. */
const HEAD_START_MS = 250
/** The same as for connecting, ms. */
const PROBE_MS = 3_000
/** Time for which new connections share a successful probe, ms. */
const CHOICE_MS = 1_000

interface Entry {
  readonly internal: string
  readonly isMember: boolean
  choice?: Promise<Host>
  /** Monotonic time from which `choice` is outdated, ms. */
  expiresMs: number
}

/**
 * Chooses between a broker's advertised and internal address. The internal one of a container may
 * be another broker's on this machine, so it counts only if the broker there confirms who it is.
 */
class InternalAddresses implements BrokerAddresses {
  readonly #clock: Clock
  /** By advertised address. */
  readonly #entries = new BoundedMap<string, Entry>(BROKERS_MAX)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(advertised: string, internal: string, isMember: boolean): void {
    const known = this.#entries.get(advertised)
    if (known?.internal === internal && (known.isMember || !isMember)) return
    if (internal === advertised || parseHostText(internal) === null)
      this.#entries.delete(advertised)
    else this.#entries.set(advertised, { internal, isMember, expiresMs: 0 })
  }

  addListed(pairs: string): void {
    for (const pair of pairs.split(';')) {
      const [advertised = '', internal = ''] = pair.split(' ')
      this.add(advertised, internal, false)
    }
  }

  internalOf(advertised: string): string | undefined {
    return this.#entries.get(advertised)?.internal
  }

  choose(advertised: string, network: Network): Promise<Host> | undefined {
    const entry = this.#entries.get(advertised)
    if (entry === undefined) return undefined
    if (entry.choice === undefined || this.#clock.monotonicMs() >= entry.expiresMs) {
      entry.expiresMs = Number.POSITIVE_INFINITY
      entry.choice = this.#probe(advertised, entry, network).then(found => {
        entry.expiresMs = found === null ? 0 : this.#clock.monotonicMs() + CHOICE_MS
        return parseHostText(found ?? advertised)!
      })
    }
    return entry.choice
  }

  /** Resolves to the first address at which the broker responds; null if the internal fails. */
  #probe(advertised: string, entry: Entry, network: Network): Promise<string | null> {
    // Clients take the advertised address, so tools and gateways see what they see.
    const [first, second] = entry.isMember
      ? [entry.internal, advertised]
      : [advertised, entry.internal]
    return new Promise(resolve => {
      let isSettled = false
      const attempt = async (address: string): Promise<void> => {
        const isFound = await this.leadsTo(address, advertised, network)
        if (!isFound && address === advertised) return
        isSettled = true
        resolve(isFound ? address : null)
      }
      void settlesWithin(this.#clock, HEAD_START_MS, attempt(first)).then(() =>
        isSettled ? undefined : attempt(second)
      )
    })
  }

  async leadsTo(address: string, advertised: string, network: Network): Promise<boolean> {
    const client = new RemotingClient({
      clock: this.#clock,
      network: {
        ...network,
        brokerAddresses: undefined,
        // The broker's certificate names the advertised host, wherever it is reached.
        connect: options => {
          const via = Promise.resolve({ address: options.host, port: options.port })
          const host = parseHostText(advertised)?.address ?? options.host
          return network.connect(host === options.host ? options : { ...options, host, via })
        }
      },
      logger: silentLogger
    })
    try {
      const response = await client.invoke(address, requestOf(RequestCode.CHALLENGE), PROBE_MS)
      const { __LMQ_ADVERTISED: names = '' } = responseHeader(RequestCode.CHALLENGE, response)
      return names.split(' ').includes(advertised)
    } catch {
      return false
    } finally {
      void client.close()
    }
  }
}

/** Returns the platform for a server or tool, which needs no broker's advertised address. */
export function withInternalAddresses(platform: Platform): Platform {
  const brokerAddresses = new InternalAddresses(platform.clock)
  return { ...platform, network: { ...platform.network, brokerAddresses } }
}

/** Resolves to a broker's internal address if it responds only there; else to null. */
export async function hiddenAt(network: Network, advertised: string): Promise<string | null> {
  const known = network.brokerAddresses
  const internal = known?.internalOf(advertised)
  if (known === undefined || internal === undefined) return null
  if (await known.leadsTo(advertised, advertised, network)) return null
  return (await known.leadsTo(internal, advertised, network)) ? internal : null
}
