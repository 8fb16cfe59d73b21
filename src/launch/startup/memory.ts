/** The memory of a server's process (docs/operating/memory.md). */
import process from 'node:process'
import {
  allowGarbage,
  collectUnderPressure,
  type Host,
  heapLimitBytes,
  type Logger,
  type Platform,
  type ServerKind
} from '../../platform/index.ts'

const MIB = 1024 * 1024
/** Environment variable with the memory of a server. bin/heap-options.sh reads it too. */
export const MEMORY_VARIABLE = 'LEDGERMQ_MEMORY_MIB'
/** Node.js itself hardly fits into less. */
export const MEMORY_MIB_MIN = 128

/** Memory in which a server's shares can be full at once, and hold the largest messages. */
const NEEDED_MIB = { broker: 512, tieredBroker: 768, gateway: 256, proxy: 256, nameServer: 256 }
/** Garbage beyond which rarer collections save no time. A name server keeps V8's default. */
const GARBAGE_MIB_MAX = { broker: 192, tieredBroker: 192, gateway: 64, proxy: 64, nameServer: 0 }
const GARBAGE_FRACTION = 3 / 16
/** Less than half of a budget is on the heap. */
const BUDGET_PER_HEAP = 2

/**
 * Returns the memory of the process and its children in bytes: that of the machine or container,
 * or LEDGERMQ_MEMORY_MIB if that is less.
 * @throws Error that explains an invalid value.
 */
export function processMemoryBytes(host: Host): number {
  const text = process.env[MEMORY_VARIABLE] ?? ''
  if (text === '') return host.memoryBytes()
  if (!/^[1-9]\d{0,6}$/.test(text) || Number(text) < MEMORY_MIB_MIN)
    throw new Error(`${MEMORY_VARIABLE}=${text}: use a number of MiB, at least ${MEMORY_MIB_MIN}`)
  return Math.min(Number(text) * MIB, host.memoryBytes())
}

/**
 * Returns the platform for one of the servers of a process. They divide its memory by their needs.
 * @throws Error like `processMemoryBytes`.
 */
export function withMemoryPart(
  platform: Platform,
  kind: ServerKind,
  servers: readonly ServerKind[] = [kind]
): Platform {
  const fraction = NEEDED_MIB[kind] / neededMib(servers)
  return { ...platform, budgetBytes: Math.floor(budgetBytesOf(platform.host) * fraction) }
}

/** Adapts garbage collection to the memory, and warns if that is too little for these servers. */
export function manageMemory(host: Host, servers: readonly ServerKind[], logger: Logger): void {
  const budgetBytes = budgetBytesOf(host)
  const figures = { memoryMib: Math.floor(budgetBytes / MIB), neededMib: neededMib(servers) }
  if (figures.memoryMib < figures.neededMib)
    logger.warn(
      `LMQ7070: Too little memory, so load can kill this server: raise the container's limit or ${MEMORY_VARIABLE}`,
      figures
    )
  const garbageBytes = MIB * Math.max(...servers.map(kind => GARBAGE_MIB_MAX[kind]))
  if (garbageBytes > 0) allowGarbage(Math.min(garbageBytes, budgetBytes * GARBAGE_FRACTION))
  collectUnderPressure(processMemoryBytes(host))
}

function budgetBytesOf(host: Host): number {
  return Math.min(processMemoryBytes(host), BUDGET_PER_HEAP * heapLimitBytes())
}

function neededMib(servers: readonly ServerKind[]): number {
  return servers.reduce((sum, kind) => sum + NEEDED_MIB[kind], 0)
}
