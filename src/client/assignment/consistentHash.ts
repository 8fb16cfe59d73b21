import { createHash } from 'node:crypto'
import { describeQueue } from '../cluster/queue.ts'
import { integer } from '../options.ts'
import type { AllocationStrategy } from './allocation.ts'

const VIRTUAL_NODES_DEFAULT = 10

/**
 * `CONSISTENT_HASH`: members and queues are hashed onto a ring, and a queue belongs to the next
 * member. When a member joins or leaves, only its own queues move. `virtualNodes` is the number of
 * points per member, default 10 as in RocketMQ.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` unless `virtualNodes` is an integer of at least 1.
 */
export function consistentHashAllocation(virtualNodes?: number): AllocationStrategy {
  const points = integer('virtualNodes', virtualNodes, VIRTUAL_NODES_DEFAULT, 1)
  return {
    name: 'CONSISTENT_HASH',
    allocate(self, queues, clients) {
      const ring = new Map<number, string>()
      for (const client of clients) {
        // The later one wins if two points have the same hash.
        for (let point = 0; point < points; point++)
          ring.set(ringHash(`${client}-${point}`), client)
      }
      const hashes = [...ring.keys()].sort((a, b) => a - b)
      return queues.filter(queue => {
        const hash = ringHash(describeQueue(queue))
        const next = hashes.find(each => each >= hash) ?? hashes[0]!
        return ring.get(next) === self
      })
    }
  }
}

/** Returns the first four bytes of the MD5, as RocketMQ does. */
function ringHash(text: string): number {
  return createHash('md5').update(text, 'utf8').digest().readUInt32BE(0)
}
