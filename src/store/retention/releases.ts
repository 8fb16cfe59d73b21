/**
 * Ends each release of a backlog (`mqadmin releaseBacklog`) once its group has caught up. A release
 * that was made in one emergency would otherwise give up the group's backlogs for good.
 */
import { groupBy } from '../../platform/index.ts'
import { poppedTopicOf, RELEASED_ATTRIBUTE, releasedTopics } from '../../protocol/index.ts'
import { ownerOf } from '../metadata/moved.ts'
import { offsetsKey } from '../metadata/offsets.ts'
import type { PutValue } from '../values/valueMap.ts'
import { type Debt, readersDebts } from './debts.ts'
import { ENDED_RELEASES, isReleased, lastRelease, type PolicySettings } from './diskPolicy.ts'
import type { CountingHost } from './unconsumed.ts'

interface Release {
  readonly id: string
  /** The end of the log when this member first saw it. The group must finish all before that. */
  readonly endPosition: number
}

export class Releases {
  readonly #host: CountingHost
  readonly #settings: PolicySettings
  /** Those in force at the last review, by `topic@group`. */
  #known = new Map<string, Release>()

  constructor(host: CountingHost, settings: PolicySettings) {
    this.#host = host
    this.#settings = settings
  }

  /** Resolves to the commands that the leader has to execute. With a release, visits all queues. */
  async review(): Promise<PutValue[]> {
    const { tables } = this.#host
    const commands: PutValue[] = []
    for (const [key, id] of ENDED_RELEASES.entries(tables))
      if (id !== lastRelease(tables, ...(key.split('@') as [string, string])))
        commands.push(ENDED_RELEASES.put(key, null))
    this.#known = this.#inForce()
    if (this.#known.size === 0) return commands
    const query = { from: 0, before: Number.POSITIVE_INFINITY, byWallClock: false }
    const { all } = await readersDebts(this.#host, this.#settings, { ...query, ofReleased: true })
    const byGroup = groupBy(all, ({ group }) => group)
    for (const [key, { id, endPosition }] of this.#known) {
      const [name, group] = key.split('@') as [string, string]
      const owner = ownerOf(name)
      const isUnfinished = ({ topic, position }: Debt): boolean =>
        position < endPosition && [topic, poppedTopicOf(topic, group)].includes(owner)
      if (!byGroup.get(group)?.some(isUnfinished)) commands.push(ENDED_RELEASES.put(key, id))
    }
    return commands
  }

  #inForce(): Map<string, Release> {
    const { tables, lookups } = this.#host
    const found = new Map<string, Release>()
    for (const [group, { attributes }] of tables.groups)
      for (const topic of releasedTopics(attributes?.[RELEASED_ATTRIBUTE])) {
        if (topic.includes('@') || !isReleased(tables, topic, group)) continue
        const [key, id] = [offsetsKey(topic, group), lastRelease(tables, topic, group)!]
        const known = this.#known.get(key)
        found.set(key, known?.id === id ? known : { id, endPosition: lookups.endPosition })
      }
    return found
  }
}
