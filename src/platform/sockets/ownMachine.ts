import type { Clock } from '../clock.ts'
import type { Network } from '../network.ts'

/** How long the machine's addresses are cached, ms. A laptop's change with its network. */
const ADDRESSES_TTL_MS = 1_000
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1|\[::1\])$/i

/** Returns whether a host name or IP address always means the machine that uses it. */
export function isLoopback(host: string): boolean {
  return LOOPBACK.test(host)
}

/** Tells the clients on this machine from those on others. */
export class OwnMachine {
  readonly #clock: Clock
  readonly #network: Network
  #addresses: ReadonlySet<string> = new Set()
  #readMs = Number.NEGATIVE_INFINITY

  constructor({ clock, network }: { readonly clock: Clock; readonly network: Network }) {
    this.#clock = clock
    this.#network = network
  }

  /**
   * Returns whether an IP address is one of this machine's. Loopback addresses do not suffice: a
   * local client that follows a route connects to, and thus from, the advertised address.
   */
  has(address: string): boolean {
    if (isLoopback(address)) return true
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#readMs >= ADDRESSES_TTL_MS) {
      this.#addresses = new Set(this.#network.hostAddresses())
      this.#readMs = nowMs
    }
    return this.#addresses.has(address)
  }
}
