import { javaHash } from '../../protocol/index.ts'
import type { QueueChoice } from './sender.ts'

/**
 * Chooses the queue of a message group: the same one as RocketMQ's proxy, so that both can run side
 * by side. If its broker group has no leader, the send waits: another queue would break the order.
 */
export function queueOfGroup(messageGroup: string): QueueChoice {
  const hash = javaHash(messageGroup)
  const choose: QueueChoice = queues => queues[jumpHash(hash, queues.length)]!
  return Object.assign(choose, { isFromAll: true })
}

/** Jump consistent hash (Lamping and Veach, 2014) with Guava's generator. `key` has 32 bits. */
export function jumpHash(key: number, buckets: number): number {
  let state = BigInt.asUintN(64, BigInt(key))
  let candidate = 0
  for (;;) {
    state = BigInt.asUintN(64, 2_862_933_555_777_941_757n * state + 1n)
    const chance = (Number(state >> 33n) + 1) / 2 ** 31
    const next = Math.trunc((candidate + 1) / chance)
    if (!(next >= 0 && next < buckets)) return candidate
    candidate = next
  }
}
