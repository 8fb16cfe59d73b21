import { type Clock, getOrInsert } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { ConsumerOffset } from '../../../store/index.ts'

/** Interval at which a follower sends a broadcasting consumer to the leader for one pull, ms. */
const LEADER_VISIT_MS = 5_000
/** Maximum number of positions. A consumer without one counts as needing the whole queue. */
const POSITIONS_MAX = 200_000
const POSITION_BYTES = 120

type BroadcastPull = ConsumerOffset & { readonly connection: Connection }

interface Position {
  offset: number
  /** Monotonic time at which the consumer was last sent to the leader, ms. */
  visitMs: number
}

/** By topic, then by queue id. */
export type PulledQueues = ReadonlyMap<string, ReadonlyMap<number, Readonly<Position>>>

/**
 * The offsets at which broadcasting consumers have last pulled from this member. They commit none,
 * so retention goes by these.
 */
export class BroadcastPulls {
  /** The groups that broadcast. A pull checks the size first, which costs the others nothing. */
  readonly groups = new Map<string, Map<Connection, Map<string, Map<number, Position>>>>()
  readonly #clock: Clock
  #count = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get bytes(): number {
    return this.#count * POSITION_BYTES
  }

  setGroup(group: string, isBroadcasting: boolean): void {
    if (isBroadcasting) getOrInsert(this.groups, group, () => new Map())
    else {
      for (const connection of this.groups.get(group)?.keys() ?? []) this.remove(group, connection)
      this.groups.delete(group)
    }
  }

  /** Ignores the pulls of other groups. */
  record({ group, connection, topic, queueId, offset }: BroadcastPull): void {
    const connections = this.groups.get(group)
    if (connections === undefined) return
    const known = connections.get(connection)?.get(topic)?.get(queueId)
    if (known !== undefined) known.offset = offset
    else if (this.#count < POSITIONS_MAX) {
      const topics = getOrInsert(connections, connection, () => new Map())
      const position = { offset, visitMs: this.#clock.monotonicMs() }
      getOrInsert(topics, topic, () => new Map()).set(queueId, position)
      this.#count += 1
    }
  }

  /** Returns whether the next pull should go to the leader, so that it learns the position. */
  takeLeaderVisit({ group, connection, topic, queueId }: BroadcastPull): boolean {
    const position = this.groups.get(group)?.get(connection)?.get(topic)?.get(queueId)
    const nowMs = this.#clock.monotonicMs()
    if (position === undefined || nowMs - position.visitMs < LEADER_VISIT_MS) return false
    position.visitMs = nowMs
    return true
  }

  remove(group: string, connection: Connection): void {
    const connections = this.groups.get(group)
    for (const queues of connections?.get(connection)?.values() ?? []) this.#count -= queues.size
    connections?.delete(connection)
  }

  /** Removes all positions. They go out of date while another member leads. */
  clear(): void {
    for (const connections of this.groups.values()) connections.clear()
    this.#count = 0
  }

  /** Removes those of closed connections. A consumer may pull on one that has sent no heartbeat. */
  removeClosed(): void {
    for (const [group, connections] of this.groups)
      for (const connection of connections.keys())
        if (connection.closed) this.remove(group, connection)
  }
}
