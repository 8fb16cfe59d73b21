import { type MemoryBudget, type MemoryUsage, processMemoryUsage } from '../../../platform/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { type FairLimit, NEARLY_FULL_FRACTION } from '../../core/limits/index.ts'

const MIB = 1024 * 1024
/**
 * Fractions from which memory is nearly full. The other shares evict or apply backpressure, so they
 * are full in normal operation.
 */
const NEARLY_FULL: Readonly<Record<string, number>> = {
  state: NEARLY_FULL_FRACTION,
  connections: 0.8,
  process: 0.9
}

type Usages = readonly (readonly [name: string, usage: MemoryUsage])[]

export const memoryConditions = [
  {
    code: 'LMQ4044',
    name: 'memoryFillsUp',
    severity: 'warning',
    says: 'Memory is nearly full',
    find: memoryWarning
  },
  {
    code: 'LMQ4047',
    name: 'manyConnections',
    severity: 'warning',
    says: 'Connections are near their limit',
    find: connectionsWarning
  },
  // Shows the limits at which clients get no error too, such as that of popped batches.
  {
    code: 'LMQ4049',
    name: 'limitReached',
    severity: 'warning',
    says: 'A shared limit rejects or holds requests',
    find: ({ limits }: CoreContext) =>
      limits.all.flatMap(({ problem }) => problem ?? []).join(', ') || null
  }
] as const

/** Returns the usage of each share, and as `process` that of the whole process if it is known. */
export function memoryUsages({ shares }: MemoryBudget, whole = processMemoryUsage()): Usages {
  return Object.entries<MemoryUsage>({ ...shares, ...(whole === null ? {} : { process: whole }) })
}

/** Describes the memory that is nearly full; null if there is none. */
export function nearlyFullMemory(usages: Usages, limits: readonly FairLimit[] = []): string | null {
  const mib = (bytes: number): number => Math.round(bytes / MIB)
  const texts = usages
    .filter(
      ([name, { usedBytes, limitBytes }]) =>
        name in NEARLY_FULL && usedBytes > limitBytes * NEARLY_FULL[name]!
    )
    .map(
      ([name, { usedBytes, limitBytes }]) =>
        `${name} uses ${mib(usedBytes)} of ${mib(limitBytes)} MiB`
    )
  for (const { name, bytes, isNearAccountLimit } of limits)
    if (isNearAccountLimit) texts.push(`${name}: ${mib(bytes)} MiB is near one account's limit`)
  return texts.join(', ') || null
}

/** Describes this broker's connections if they are near their limit; null if they are not. */
function connectionsWarning({ server }: CoreContext): string | null {
  const { size } = server.connections
  const max = server.limits.connectionsMax
  return size > max * NEARLY_FULL['connections']! ? `${size} of ${max} are open` : null
}

/** Describes the nearly full memory of this broker, and of the servers that report to it. */
function memoryWarning({ platform, limits, memoryReports }: CoreContext): string | null {
  const texts = memoryReports.all.flatMap(({ server, shares }) => {
    const text = nearlyFullMemory(shares.map(usage => [usage.share, usage] as const))
    return text === null ? [] : `${server}: ${text}`
  })
  const own = nearlyFullMemory(memoryUsages(platform.memory), limits.all)
  return [...(own === null ? [] : [own]), ...texts.sort()].join('; ') || null
}
