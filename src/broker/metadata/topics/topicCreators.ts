import { QuotaUsage, type QuotaUsageView, type Store } from '../../../store/index.ts'

/**
 * Tracks clients' usage of `maxTopics`: the account or host that auto-created each topic. It is
 * known for topics created at this node since its start; older ones count, but have no owner.
 */
export class TopicCreators implements QuotaUsageView {
  readonly #store: Store
  readonly #usage = new QuotaUsage()
  readonly #owners = new Map<string, string>()
  /** Topics that are being created. */
  readonly #pending = new Set<string>()

  constructor(store: Store) {
    this.#store = store
    store.onApplied('topics', ({ tables: { deletedTopics } }) => {
      for (const topic of this.#pending)
        if (store.tables.topics.has(topic)) this.#pending.delete(topic)
      for (const topic of deletedTopics) this.#removeIfMissing(topic)
    })
  }

  /** Number of topics, without those of groups. */
  get total(): number {
    const { topics, groupTopics } = this.#store.tables
    return topics.size - groupTopics + this.#pending.size
  }

  of(owner: string): number {
    return this.#usage.of(owner)
  }

  largest(): ReturnType<QuotaUsageView['largest']> {
    return this.#usage.largest()
  }

  /** Adds a topic that a client is creating. */
  add(topic: string, owner: string): void {
    this.#pending.add(topic)
    this.#owners.set(topic, this.#usage.add(owner))
  }

  /** Ends a creation, successful or not. */
  endCreation(topic: string): void {
    this.#pending.delete(topic)
    this.#removeIfMissing(topic)
  }

  #removeIfMissing(topic: string): void {
    const owner = this.#owners.get(topic)
    if (owner === undefined || this.#pending.has(topic) || this.#store.tables.topics.has(topic))
      return
    this.#owners.delete(topic)
    this.#usage.remove(owner)
  }
}
