import { NameServerAdmin } from '../client/index.ts'
import { type Backend, ITSELF, TtlCache } from '../client/parts.ts'
import { type GroupRecord, SystemTopic } from '../protocol/index.ts'

/**
 * A topic that every broker group has, used to find its leader. A message's own topic may have been
 * deleted.
 */
export const ROUTE_TOPIC = SystemTopic.SELF_TEST
/** Shortest interval between two queries of the name servers, ms. */
const REFRESH_GAP_MS = 500

/**
 * Tells broker groups that are down, for which a gateway waits, from those that are *gone*: stopped
 * after a finished drain, or removed.
 */
export class BrokerGroups {
  /** Groups that take no new messages, and are not removed yet. */
  drained: ReadonlySet<string> = new Set()
  readonly #backend: Backend
  readonly #listeners: ((brokerName: string) => void)[] = []
  readonly #queries: TtlCache<void>
  readonly #gone = new Set<string>()
  #records: ReadonlyMap<string, GroupRecord> = new Map()

  constructor(backend: Backend) {
    this.#backend = backend
    this.#queries = new TtlCache(backend.platform.clock, REFRESH_GAP_MS, () => this.#query())
    backend.routes.onChange(({ brokers }) => {
      for (const { brokerName } of brokers) if (this.#gone.delete(brokerName)) void this.refresh()
    })
  }

  isGone(brokerName: string): boolean {
    return this.#gone.has(brokerName)
  }

  /** Returns when an active group last returned from a drain or removal, ms since 1970; else 0. */
  rejoinedMs(brokerName: string): number {
    const record = this.#records.get(brokerName)
    return record?.state === 'active' ? record.version : 0
  }

  onGone(listener: (brokerName: string) => void): void {
    this.#listeners.push(listener)
  }

  /** Keeps the known state if no name server responds. Never rejects. */
  refresh(): Promise<void> {
    return this.#queries.get('').catch(() => {})
  }

  async #query(): Promise<void> {
    const nameServers = new NameServerAdmin(this.#backend.actingFor(ITSELF))
    const { brokers, records } = await nameServers.membership()
    if ([...records].some(([name, { state }]) => state !== this.#records.get(name)?.state))
      this.#backend.routes.refreshAll()
    this.#records = records
    this.drained = new Set(
      [...records].flatMap(([name, { state }]) =>
        state === 'active' || state === 'removed' ? [] : name
      )
    )
    for (const [name, { state }] of records) {
      const isListed = (brokers.get(name)?.addresses.size ?? 0) > 0
      if (isListed || (state !== 'removed' && state !== 'drained')) this.#gone.delete(name)
      else if (!this.#gone.has(name)) {
        this.#gone.add(name)
        for (const listener of this.#listeners) listener(name)
      }
    }
  }
}
