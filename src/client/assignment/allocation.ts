import { groupBy } from '../../platform/index.ts'
import { compareText } from '../../protocol/index.ts'
import { compareQueues, type MessageQueue, queueKey } from '../cluster/queue.ts'

/**
 * Assigns queues to the members of a group. Each member computes the assignment independently from
 * the same two lists, so a strategy must produce the same result as RocketMQ's
 * (`AllocateMessageQueueStrategy`), and all members must use the same one.
 */
export interface AllocationStrategy {
  /** RocketMQ's name of the strategy, for logs. */
  readonly name: string
  /**
   * Returns the queues of `self`. Both lists are sorted and not empty; `self` is one of `clients`.
   */
  allocate(
    self: string,
    queues: readonly MessageQueue[],
    clients: readonly string[]
  ): readonly MessageQueue[]
}

/** `AVG`, RocketMQ's default: consecutive queues. The counts per member differ by at most one. */
export const averageAllocation: AllocationStrategy = {
  name: 'AVG',
  allocate(self, queues, clients) {
    const position = clients.indexOf(self)
    const remainder = queues.length % clients.length
    const base = Math.floor(queues.length / clients.length)
    const size = queues.length <= clients.length ? 1 : base + (position < remainder ? 1 : 0)
    const start =
      remainder > 0 && position < remainder ? position * size : position * size + remainder
    return queues.slice(start, start + size)
  }
}

/**
 * `AVG_BY_CIRCLE`: queues are assigned round robin, so that each member gets some from every broker
 * group.
 */
export const circleAllocation: AllocationStrategy = {
  name: 'AVG_BY_CIRCLE',
  allocate(self, queues, clients) {
    const position = clients.indexOf(self)
    return queues.filter((_, at) => at % clients.length === position)
  }
}

/**
 * `CONFIG`: always assigns these queues, regardless of membership. With a namespace, use full topic
 * names.
 */
export function fixedAllocation(fixed: readonly MessageQueue[]): AllocationStrategy {
  const allowed = new Set(fixed.map(queueKey))
  return {
    name: 'CONFIG',
    allocate: (_self, queues) => queues.filter(q => allowed.has(queueKey(q)))
  }
}

/**
 * `MACHINE_ROOM`: evenly assigns only the queues of brokers named `<room>@…` in one of these
 * machine rooms (data centers).
 */
export function machineRoomAllocation(rooms: readonly string[]): AllocationStrategy {
  const allowed = new Set(rooms)
  return {
    name: 'MACHINE_ROOM',
    allocate(self, queues, clients) {
      const position = clients.indexOf(self)
      const near = queues.filter(({ brokerName }) => {
        const parts = brokerName.split('@')
        return parts.length === 2 && allowed.has(parts[0]!)
      })
      const size = Math.floor(near.length / clients.length)
      const own = near.slice(position * size, (position + 1) * size)
      const leftOver = near[size * clients.length + position]
      return leftOver === undefined ? own : [...own, leftOver]
    }
  }
}

/**
 * Maps brokers and consumers to machine rooms (data centers). If a function throws or returns an
 * empty string, the current assignment is kept.
 */
export interface MachineRooms {
  /** Returns the room of a queue, usually from `queue.brokerName`. */
  ofQueue(queue: MessageQueue): string
  /** Returns the room of a client, from its id `<ip>@<instanceName>`. */
  ofClient(clientId: string): string
}

/**
 * `MACHINE_ROOM_NEARBY`: members share the queues of their own machine room. Queues of a room
 * without members are shared by all.
 *
 * @example
 * ```ts
 * const allocation = nearbyAllocation({
 *   ofQueue: queue => queue.brokerName.split('@')[0] ?? '',
 *   ofClient: id => (id.startsWith('10.1.') ? 'east' : 'west')
 * })
 * ```
 */
export function nearbyAllocation(
  rooms: MachineRooms,
  within: AllocationStrategy = averageAllocation
): AllocationStrategy {
  return {
    name: `MACHINE_ROOM_NEARBY-${within.name}`,
    allocate(self, queues, clients) {
      const queuesByRoom = byRoom(queues, queue => rooms.ofQueue(queue))
      const clientsByRoom = byRoom(clients, client => rooms.ofClient(client))
      const own = rooms.ofClient(self)
      const assigned = [...allocate(within, self, queuesByRoom.get(own), clientsByRoom.get(own))]
      for (const room of [...queuesByRoom.keys()].sort(compareText)) {
        if (room === own || clientsByRoom.has(room)) continue
        assigned.push(...allocate(within, self, queuesByRoom.get(room), clients))
      }
      return assigned
    }
  }
}

function allocate(
  strategy: AllocationStrategy,
  self: string,
  queues: readonly MessageQueue[] | undefined,
  clients: readonly string[] | undefined
): readonly MessageQueue[] {
  if (queues === undefined || clients === undefined || !clients.includes(self)) return []
  return strategy.allocate(self, queues, clients)
}

function byRoom<T>(items: readonly T[], roomOf: (item: T) => string): Map<string, T[]> {
  return groupBy(items, item => {
    const room = roomOf(item)
    if (room === '') throw new Error(`no machine room is known for ${JSON.stringify(item)}`)
    return room
  })
}

/**
 * Sorts both lists as all members do, then applies the strategy. A client that is not listed gets
 * no queues.
 */
export function allocateQueues(
  strategy: AllocationStrategy,
  self: string,
  queues: readonly MessageQueue[],
  clients: readonly string[]
): readonly MessageQueue[] {
  if (queues.length === 0 || !clients.includes(self)) return []
  return strategy.allocate(self, [...queues].sort(compareQueues), [...clients].sort(compareText))
}
