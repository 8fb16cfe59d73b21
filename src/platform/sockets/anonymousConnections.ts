/**
 * The connections of a server whose clients have not authenticated, by their IP address. A
 * server that needs space closes those of the address that has the most, so an unauthenticated
 * client displaces only its own connections.
 */
export class AnonymousConnections<Connection> {
  /** In the order of their arrival, with its monotonic time in ms. */
  readonly #all = new Map<Connection, { readonly host: string; readonly sinceMs: number }>()
  readonly #byHost = new Map<string, Set<Connection>>()

  get size(): number {
    return this.#all.size
  }

  has(connection: Connection): boolean {
    return this.#all.has(connection)
  }

  keys(): Iterable<Connection> {
    return this.#all.keys()
  }

  countOf(host: string): number {
    return this.#byHost.get(host)?.size ?? 0
  }

  add(connection: Connection, host: string, nowMs: number): void {
    this.#all.set(connection, { host, sinceMs: nowMs })
    this.#byHost.set(host, (this.#byHost.get(host) ?? new Set<Connection>()).add(connection))
  }

  /** Removes a connection that has ended, or has authenticated. */
  delete(connection: Connection): void {
    const host = this.#all.get(connection)?.host
    if (host === undefined) return
    this.#all.delete(connection)
    const others = this.#byHost.get(host)!
    others.delete(connection)
    if (others.size === 0) this.#byHost.delete(host)
  }

  /**
   * Removes and returns the oldest connection of the address that has the most. Returns null
   * instead if that has `countMax` or fewer, or if the connection arrived after `beforeMs`.
   */
  evict(countMax = 0, beforeMs = Number.POSITIVE_INFINITY): Connection | null {
    let largest: Set<Connection> | null = null
    for (const connections of this.#byHost.values())
      if (connections.size > (largest?.size ?? countMax)) largest = connections
    const [oldest] = largest ?? []
    if (oldest === undefined || this.#all.get(oldest)!.sinceMs > beforeMs) return null
    this.delete(oldest)
    return oldest
  }

  /** Removes and returns the connections that arrived before a monotonic time, ms. */
  expire(beforeMs: number): Connection[] {
    const expired: Connection[] = []
    for (const [connection, { sinceMs }] of this.#all) {
      if (sinceMs >= beforeMs) break
      expired.push(connection)
    }
    for (const connection of expired) this.delete(connection)
    return expired
  }
}
