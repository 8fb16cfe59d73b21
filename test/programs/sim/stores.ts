import type { ReceivedMessage } from '../../../src/client/index.ts'
import { ownVersion } from '../../../src/platform/index.ts'
import { decodeStoredMessage } from '../../../src/protocol/index.ts'
import { HASH_ROUND, type Store, type WritableStore } from '../../../src/store/index.ts'
import type { QueuePositions } from '../../../src/store/read/queuePositions.ts'
import { type Archived, archived } from './archive.ts'
import type { SimGroup } from './group.ts'
import { stateText } from './invariants.ts'
import { isForcible } from './plan.ts'
import type { DelayedMessage } from './timers.ts'
import { Waits } from './waits.ts'

interface Position {
  readonly queueId: number
  readonly queueOffset: number
}

/** Reads and compares the stores of a group's members at the end of a run. */
export class Stores {
  readonly #group: SimGroup
  readonly #wait: Waits

  constructor(group: SimGroup) {
    this.#group = group
    this.#wait = new Waits(group.scheduler, group.name)
  }

  /** Waits until all members have applied the whole log, and compares their states. */
  untilEqual(when = ''): Promise<void> {
    return this.#wait.until(`all members are equal ${when}`.trim(), () => this.equal())
  }

  /**
   * Returns the messages of a topic that were applied and then trimmed from a member's log, except
   * those that were read: members trim at times of their own, and any of them may have been asked.
   */
  trimmed(topic: string, readable: readonly Position[] = []): Archived[] {
    const { archive, running } = this.#group
    if (archive === null) return []
    const stores = [...running.values()].map(({ store }) => store)
    const minOffset = (queueId: number): number =>
      Math.max(0, ...stores.map(store => store.queues.minOffset(topic, queueId)))
    const wasRead = new Set(readable.map(keyOf))
    return archive.messages.filter(
      m => m.topic === topic && m.queueOffset < minOffset(m.queueId) && !wasRead.has(keyOf(m))
    )
  }

  /** Returns the messages of a topic that its groups need not receive. By default there are none. */
  forciblyDeleted(topic: string): Archived[] {
    return isForcible(this.#group.plan) ? this.trimmed(topic) : []
  }

  /** Returns whether any member still has this message; true while one is down. */
  retains(topic: string, { queueId, queueOffset }: Position): boolean {
    const stores = this.memberStores()
    return stores?.some(({ queues }) => queueOffset >= queues.minOffset(topic, queueId)) ?? true
  }

  /** Bodies of all that was ever stored in a topic. */
  async everIn(topic: string, read: () => Promise<ReceivedMessage[]>): Promise<string[]> {
    const readable = await read()
    return [...this.trimmed(topic, readable.map(positionOf)), ...readable].map(({ body }) =>
      body.toString()
    )
  }

  /** Bodies that lie in one of the broker's own topics on behalf of `topic`, each as often as it was stored. */
  async storedFor(topic: string, within: string): Promise<Map<string, number>> {
    return counted((await this.waited(topic, within)).map(({ body }) => body))
  }

  async waited(topic: string, within: string): Promise<DelayedMessage[]> {
    const { archive } = this.#group
    const isMeant = (m: Archived): boolean => m.topic === within && m.realTopic === topic
    if (archive !== null) return archive.messages.filter(isMeant).map(asWaited)
    const { store } = this.#group.running.get(this.#group.leader()!)!
    const all: DelayedMessage[] = []
    for (const queueId of store.queues.queueIds(within)) {
      for (let i = 0; i < store.queues.count(within, queueId, 0); i++) {
        const at = store.queues.advance(within, queueId, 0, i)
        const unit = await this.#undamaged(() => store.lookups.unit(within, queueId, at))
        const bytes = unit === null ? null : await store.lookups.messageAt(unit.physicalOffset)
        if (bytes === null) continue
        const message = archived(decodeStoredMessage(bytes))
        // Messages that a consumer sent back wait here too.
        if (isMeant(message)) all.push(asWaited(message))
      }
    }
    return all
  }

  equal(): boolean {
    const { checker } = this.#group
    const stores = this.memberStores()
    if (stores === null) return false
    const statuses = stores.map(store => store.raft.status())
    if (statuses.some(status => status.appliedIndex !== checker.committedCount)) return false
    if (statuses.some(status => status.trouble !== null)) return false
    const [first, ...others] = stores.map(stateText)
    for (const [at, other] of others.entries()) {
      if (other !== first) {
        this.#group.violation(
          `the state of ${statuses[0]!.selfId} and ${statuses[at + 1]!.selfId} differs: ${first} against ${other}`
        )
      }
    }
    return true
  }

  /** Returns the stores of all members of the group, or null if one is not up. */
  memberStores(): Store[] | null {
    const { running, brokers } = this.#group
    const leader = this.#group.leader()
    if (leader === null) return null
    const { members } = running.get(leader)!.store.raft.status()
    const stores: Store[] = []
    for (const id of new Set(members.map(member => member.id))) {
      const store = running.get(brokers.find(({ name }) => name === id)!)?.store
      if (store === undefined) return null
      stores.push(store)
    }
    return stores
  }

  /** Lets all members hash their states at one entry, and compares the hashes. */
  async compareHashes(): Promise<void> {
    const group = this.#group
    await this.#wait.until('all members have hashed their states', async () => {
      const stores = this.memberStores()
      if (stores === null) return false
      const leader = group.running.get(group.leader()!)!.store as WritableStore
      const { id = '' } = HASH_ROUND.get(leader.tables, '') ?? {}
      const all = stores.map(store => store.integrity.hash)
      if (stores.some(store => HASH_ROUND.get(store.tables, '')?.id !== (id || undefined)))
        return false
      if (all.some(own => own?.hash === null)) return false
      if (id.startsWith('final') && all.every(own => own?.roundId === id)) {
        if (all.some(own => own!.hash !== all[0]!.hash))
          group.violation(`the hashes of the states differ: ${JSON.stringify(all)}`)
        return true
      }
      const startedMs = leader.raft.timeMs()
      const round = { id: `final ${startedMs}`, version: ownVersion(), startedMs, differing: [] }
      await Promise.race([
        leader.execute(HASH_ROUND.put('', round)).catch(() => {}),
        group.scheduler.delay(5_000)
      ])
      return false
    })
  }

  async compareUnits(): Promise<void> {
    const stores = this.memberStores() ?? []
    const first = stores[0]!
    const light = Array.from(first.tables.light.all(), ({ name }) => name)
    for (const topic of [...first.queues.topics(), ...light]) {
      for (const queueId of light.includes(topic) ? [0] : first.queues.queueIds(topic)) {
        const lists = await this.#commonUnits(stores, topic, queueId)
        for (const [member, list] of lists.entries()) {
          const at = list.findIndex((unit, i) => unit !== lists[0]![i])
          if (at < 0 && list.length === lists[0]!.length) continue
          this.#group.violation(
            `the units of ${topic}/${queueId} are not the same everywhere: at ${at} ${list[at]} on member ${member}, else ${lists[0]![at]}; ${list.length} of ${lists[0]!.length}`
          )
        }
      }
    }
  }

  /** Resolves to each store's units from the first offset that all have. */
  async #commonUnits(stores: Store[], topic: string, queueId: number): Promise<string[][]> {
    // One that got a snapshot begins where its log does.
    // A compacted queue reports 0, also if its first units are trimmed.
    const start = (): number =>
      Math.max(
        ...stores.flatMap(({ queues }) => [
          queues.minOffset(topic, queueId),
          (queues as unknown as QueuePositions).find(topic, queueId)?.minOffset ?? 0
        ])
      )
    const from = start()
    const count = stores[0]!.queues.count(topic, queueId, from)
    const lists = await Promise.all(
      stores.map(async ({ lookups, queues }) => {
        const all: unknown[] = []
        while (all.length < count) {
          const units = await this.#undamaged(() => {
            const offset = queues.advance(topic, queueId, from, all.length)
            return lookups.units(topic, queueId, offset, count - all.length)
          })
          if (units.length === 0) break
          all.push(...units)
        }
        return all.map(unit => JSON.stringify(unit))
      })
    )
    // Retention may have deleted units during the reads (bucket seed 2041518735).
    return start() === from ? lists : await this.#commonUnits(stores, topic, queueId)
  }

  /** Repeats the read while data on a member's disk is damaged: the member repairs it. */
  async #undamaged<T>(read: () => Promise<T>): Promise<T> {
    let value: { readonly read: T } | null = null
    await this.#wait.until('what was damaged is whole again', async () => {
      value = await read().then(
        found => ({ read: found }),
        () => null
      )
      return value !== null
    })
    return value!.read
  }
}

export function positionOf({ queue: { queueId }, queueOffset }: ReceivedMessage): Position {
  return { queueId, queueOffset }
}

export function keyOf({ queueId, queueOffset }: Position): string {
  return `${queueId}@${queueOffset}`
}

function asWaited({ body, dueMs }: Archived): DelayedMessage {
  return { body: body.toString(), dueMs }
}

export function counted(bodies: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const body of bodies) counts.set(body, (counts.get(body) ?? 0) + 1)
  return counts
}
