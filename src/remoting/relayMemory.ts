/** The memory of requests that a proxy or follower has passed on, until their responses. */
import {
  type MemoryBudget,
  type MemoryOwner,
  type MemoryPool,
  MemoryReservation
} from '../platform/index.ts'
import type { RemotingCommand } from '../protocol/index.ts'

/** The first requests of each connection have a quarter of the share to themselves. */
const FIRST: MemoryPool = { headroom: 0, connectionBytesMax: 32 * 1024 }
const FURTHER: MemoryPool = { headroom: 1 / 4, connectionBytesMax: Number.POSITIVE_INFINITY }

/** Returns the size of a request's fields, which contain a send's properties. */
export function fieldBytes({ extFields, remark }: RemotingCommand): number {
  let bytes = remark?.length ?? 0
  for (const name in extFields) bytes += name.length + extFields[name]!.length
  return bytes
}

/** Reserves bytes of the share `connections`. Returns null if the owner has its fair part. */
export function tryReserveRelayed(
  { shares }: MemoryBudget,
  owner: MemoryOwner,
  bytes: number
): MemoryReservation | null {
  const memory = new MemoryReservation(shares.connections, owner, 0)
  return memory.tryResize(bytes, FURTHER) || memory.tryResize(bytes, FIRST) ? memory : null
}
