import { pushTo } from '../../../platform/index.ts'
import { FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'

/** By `banKey`. */
export const BANS = new ValueMap('forbiddenReads', FLAG_VALUES)

/** Topics that an operator forbade groups to read (353, 5.3). */
export class ForbiddenReads {
  readonly #store: Store

  constructor(store: Store) {
    this.#store = store
  }

  isForbidden(group: string, topic: string): boolean {
    const { tables } = this.#store
    return BANS.size(tables) > 0 && BANS.has(tables, banKey(group, topic))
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
}

/** Returns the key of a ban. Names contain no `@`. */
export function banKey(group: string, topic: string): string {
  return `${topic}@${group}`
}
