import { pushTo } from '../../../platform/index.ts'
import { FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { type MetadataKind, valueKind } from '../../features/clusterMetadata/index.ts'

type Needs = Pick<CoreContext, 'store' | 'clusterMetadata'>

/** By `keyOf`. */
const BANS = new ValueMap('forbiddenReads', FLAG_VALUES)

/** Topics that an operator forbade groups to read (353, 5.3). They are cluster metadata. */
export class ForbiddenReads {
  readonly kind: MetadataKind
  readonly #broker: Needs
  readonly #store: Store

  constructor(broker: Needs) {
    this.#broker = broker
    this.#store = broker.store
    this.kind = valueKind('forbiddenRead', broker.store, BANS)
  }

  isForbidden(group: string, topic: string): boolean {
    const { tables } = this.#store
    return BANS.size(tables) > 0 && BANS.has(tables, keyOf(group, topic))
  }

  /** Returns the forbidden topics by group. */
  byGroup(): Map<string, string[]> {
    const topics = new Map<string, string[]>()
    for (const key of BANS.keys(this.#store.tables)) {
      const [topic, group] = key.split('@') as [string, string]
      pushTo(topics, group, topic)
    }
    return topics
  }

  /** Sets or removes a ban. Resolves when it is committed. Rejects as `LeaderTerm.execute`. */
  async set(term: LeaderTerm, group: string, topic: string, forbidden: boolean): Promise<void> {
    const key = keyOf(group, topic)
    const { value } = BANS.put(key, forbidden ? true : null)
    await this.#broker.clusterMetadata.change(term, this.kind.name, key, () => value, { group })
  }

  /** Removes the bans of a deleted group or topic. */
  async remove(term: LeaderTerm, of: { group?: string; topic?: string }): Promise<void> {
    for (const [group, topics] of this.byGroup())
      for (const topic of topics)
        if (of.group === group || of.topic === topic) await this.set(term, group, topic, false)
  }
}

/** Returns the key of a ban. Names contain no `@`. */
function keyOf(group: string, topic: string): string {
  return `${topic}@${group}`
}
