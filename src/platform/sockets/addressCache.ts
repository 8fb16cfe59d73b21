import type { Clock } from '../clock.ts'
import { BoundedMap } from '../collections/boundedMap.ts'

const NAMES_MAX = 10_000
/**
 * Time for which a lookup of a known name is awaited, ms. A healthy DNS server responds sooner, so
 * no connection goes to an address that the name has lost.
 */
const REFRESH_WAIT_MS = 50
/** Maximum number of concurrent lookups of known names. Each blocks a thread that disks use too. */
const REFRESHES_MAX = 2

/** The addresses of a host name; not empty. */
type Addresses = readonly string[]

interface Lookup {
  /** Resolves to the result or, if that is late or a failure, to the last addresses. */
  readonly addresses: Promise<Addresses>
  /** Resolves when the lookup ends, to whether the name has lost all of its last addresses. */
  readonly hasMoved: Promise<boolean>
}

/**
 * Keeps the last addresses of host names, so that a slow or failing DNS server delays only the
 * first connection to a name. Every use looks the name up again, one lookup at a time.
 */
export class AddressCache {
  readonly #clock: Clock
  readonly #lookUp: (host: string) => Promise<Addresses>
  readonly #known = new BoundedMap<string, { addresses: Addresses; isNew: boolean }>(NAMES_MAX)
  readonly #running = new Map<string, Lookup>()
  readonly #waiting: (() => void)[] = []
  #refreshes = 0

  constructor(clock: Clock, lookUp: (host: string) => Promise<Addresses>) {
    this.#clock = clock
    this.#lookUp = lookUp
  }

  /**
   * Resolves to the addresses of a name. Rejects with the lookup's error if it never had any.
   * Calls `onOutdated` if a late lookup shows that they may belong to another server by now.
   */
  async resolve(host: string, onOutdated?: (error: Error) => void): Promise<Addresses> {
    const last = this.#known.get(host)?.addresses
    const lookup = this.#running.get(host) ?? this.#start(host, last)
    const addresses = await lookup.addresses
    if (addresses === last && onOutdated !== undefined)
      void lookup.hasMoved.then(hasMoved => {
        if (hasMoved) onOutdated(new Error(`the address of ${host} has changed`))
      })
    return addresses
  }

  #start(host: string, last: Addresses | undefined): Lookup {
    const found = last === undefined ? this.#lookUp(host) : this.#refresh(host)
    const hasMoved = found.then(
      addresses => this.#ended(host, addresses),
      () => this.#ended(host, null)
    )
    const lookup = { addresses: last === undefined ? found : this.#orLast(found, last), hasMoved }
    this.#running.set(host, lookup)
    return lookup
  }

  #orLast(found: Promise<Addresses>, last: Addresses): Promise<Addresses> {
    return new Promise(resolve => {
      const timer = this.#clock.after(REFRESH_WAIT_MS, () => resolve(last))
      void found.then(resolve, () => resolve(last)).then(() => timer.cancel())
    })
  }

  async #refresh(host: string): Promise<Addresses> {
    if (++this.#refreshes > REFRESHES_MAX) await new Promise<void>(run => this.#waiting.push(run))
    try {
      return await this.#lookUp(host)
    } finally {
      this.#refreshes -= 1
      const next = this.#waiting.shift()
      // A timer lets a process exit that has nothing else to do.
      if (next !== undefined) this.#clock.after(0, next)
    }
  }

  /** Records a result, which is null after a failure. Returns whether the name has moved. */
  #ended(host: string, addresses: Addresses | null): boolean {
    this.#running.delete(host)
    if (addresses === null) return false
    const last = this.#known.get(host)
    const isNew = last?.addresses.every(address => !addresses.includes(address)) === true
    this.#known.set(host, { addresses, isNew })
    // A load balancer may name other addresses each time, which would end every connection.
    return isNew && last?.isNew === false
  }
}
