/**
 * The positions of connected broadcasting consumers. The leader knows them from their pulls, and
 * writes each group's oldest ones to the log, so that the next leader knows them at once.
 */
import { isLightQueue, RETRY_PREFIX } from '../../../../protocol/index.ts'
import {
  CLUSTER,
  isApplied,
  jsonValues,
  type OtherReader,
  ValueMap
} from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { ClientInfo, ConsumerGroup, PulledQueues } from '../../../metadata/clients/index.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import { HEARTBEATS_WITHIN_MS } from '../../../metadata/groups/index.ts'

type Needs = Pick<MetadataContext, 'store' | 'platform' | 'consumers'>
/** By queue id. null if the group does not read the queue. */
type Offsets = (number | null)[]

/** By `topic@group`. The limits of the connected groups also limit these. */
const POSITIONS = new ValueMap('broadcastPositions', jsonValues<Offsets>())
const SAVE_MS = 10_000
/** Time within which a consumer that has joined makes its first pulls, ms. */
const FIRST_PULL_MS = 30_000

interface Positions {
  readonly offsets: Offsets
  /** Whether a member has just joined, and has not pulled every queue yet. */
  isStarting: boolean
}

/** Returns the positions that the last leader term has written. */
export function storedBroadcasters({ store }: Needs): OtherReader[] {
  return [...POSITIONS.entries(store.tables)].flatMap(([key, offsets]) =>
    readersOf(key, { offsets, isStarting: false })
  )
}

/** One instance per leader term. */
export class Broadcasters {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #beganMs: number

  constructor(broker: Needs, term: LeaderTerm) {
    this.#broker = broker
    this.#term = term
    this.#beganMs = broker.platform.clock.monotonicMs()
    broker.consumers.broadcasts.clear()
    // The next round repeats a write that has failed.
    term.periodic(SAVE_MS, () => this.#save().catch(() => {}))
  }

  /** See `Activity.otherReaders`. */
  readers(): OtherReader[] {
    return [...this.#positions()].flatMap(([key, positions]) => readersOf(key, positions))
  }

  async #save(): Promise<void> {
    const { tables } = this.#broker.store
    const positions = this.#positions()
    const keys = new Set([...positions.keys(), ...POSITIONS.keys(tables)])
    const commands = Array.from(keys, key =>
      POSITIONS.put(key, positions.get(key)?.offsets ?? null)
    )
    for (const command of commands)
      if (!isApplied(tables, command)) await this.#term.execute(command, CLUSTER)
  }

  /** Returns them by `topic@group`. */
  #positions(): Map<string, Positions> {
    const { store, consumers, platform } = this.#broker
    const all = new Map<string, Positions>()
    // The members of the last leader may not have found this one yet.
    if (platform.clock.monotonicMs() - this.#beganMs < HEARTBEATS_WITHIN_MS)
      for (const [key, offsets] of POSITIONS.entries(store.tables))
        all.set(key, { offsets, isStarting: false })
    consumers.broadcasts.removeClosed()
    for (const [name, pulls] of consumers.broadcasts.groups) {
      const group = consumers.find(name)!
      const pulled = [...pulls.values()].flatMap(topics => [...topics.keys()])
      for (const topic of new Set([...group.subscribers.keys(), ...pulled])) {
        const isReadable = store.tables.topics.has(topic) || isLightQueue(topic)
        if (!isReadable || topic.startsWith(RETRY_PREFIX)) continue
        const key = `${topic}@${name}`
        const positions = all.get(key) ?? { offsets: [], isStarting: false }
        all.set(key, positions)
        for (const topics of pulls.values())
          for (const [queueId, { offset }] of topics.get(topic) ?? [])
            lower(positions.offsets, queueId, offset)
        this.#addUnknown(positions, group, topic, pulls)
      }
    }
    return all
  }

  /** Adds the queues that a member subscribes to, but has not pulled from this leader. */
  #addUnknown(
    positions: Positions,
    group: ConsumerGroup,
    topic: string,
    pulls: ReadonlyMap<ClientInfo['connection'], PulledQueues>
  ): void {
    const { store, platform } = this.#broker
    const stored = POSITIONS.get(store.tables, `${topic}@${group.name}`) ?? []
    const members = (group.subscribers.get(topic) ?? [])
      .flatMap(({ versions }) => [...versions.keys()])
      .map(id => group.members.get(id)!)
    const joinedMs = members.reduce((max, each) => Math.max(max, each.joinedMs), 0)
    const isNew =
      joinedMs >= this.#beganMs + HEARTBEATS_WITHIN_MS &&
      platform.clock.monotonicMs() - joinedMs < FIRST_PULL_MS
    // A member may pull on another connection than that of its heartbeats, so only counts compare.
    const pulling = [...pulls.values()].flatMap(topics => topics.get(topic) ?? [])
    // A pull consumer chooses its queues.
    if (group.consumeType === 'CONSUME_ACTIVELY' && pulling.length >= members.length) return
    const queues = store.tables.topics.get(topic)?.readQueueNums ?? 1
    for (let queueId = 0; queueId < queues; queueId++) {
      if (pulling.filter(each => each.has(queueId)).length >= members.length) continue
      const last = stored[queueId] ?? null
      positions.isStarting ||= isNew
      lower(positions.offsets, queueId, last ?? (isNew ? null : 0))
    }
  }
}

function readersOf(key: string, { offsets, isStarting }: Positions): OtherReader[] {
  const [topic, name] = key.split('@') as [string, string]
  const readers: OtherReader[] = []
  for (const [queueId, offset] of offsets.entries()) {
    const reader = { kind: 'broadcaster', name, topic, queueId } as const
    if (offset !== null) readers.push({ ...reader, offset, hasLeft: false })
    // It may begin anywhere. As a firm debt, the whole topic would have its sends rejected on a
    // disk that is full of consumed messages, whenever such a consumer starts.
    if (isStarting) readers.push({ ...reader, offset: 0, hasLeft: true })
  }
  return readers
}

function lower(offsets: Offsets, queueId: number, offset: number | null): void {
  while (offsets.length <= queueId) offsets.push(null)
  if (offset !== null) offsets[queueId] = Math.min(offsets[queueId] ?? offset, offset)
}
