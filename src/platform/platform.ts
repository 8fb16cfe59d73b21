import type { Clock } from './clock.ts'
import { type Blocks, ReusedBlocks } from './collections/blocks.ts'
import type { Disk } from './disk.ts'
import type { Host } from './host.ts'
import type { Logger } from './logger.ts'
import { MemoryBudget, type ServerKind } from './memory/memoryBudget.ts'
import type { Network } from './network.ts'
import type { Random } from './random.ts'
import { backgroundClock, realClock } from './real/realClock.ts'
import { realDisk } from './real/realDisk.ts'
import { realHost } from './real/realHost.ts'
import { createRealNetwork } from './real/realNetwork.ts'
import { realRandom } from './real/realRandom.ts'
import type { TlsSettings } from './tls/tls.ts'

/** Budget of tools and clients. They never inspect the host, which needs a permission in Deno. */
const DEFAULT_MEMORY_BYTES = 2 ** 31

/** Access to everything outside of the program. */
export interface Platform {
  clock: Clock
  random: Random
  disk: Disk
  network: Network
  host: Host
  blocks: Blocks
  memory: MemoryBudget
  /** Memory for the server that is opened on this platform, if less than the host's. */
  budgetBytes?: number
  /** TLS settings of `network` for RocketMQ's clients, if they are not the defaults. */
  tls?: TlsSettings | undefined
}

/**
 * Creates the platform of the real machine; simulations pass their own. `tls` defaults to
 * TLS_DEFAULTS; `logger` reports unusable TLS files.
 */
export function createRealPlatform(tls?: TlsSettings, logger?: Logger): Platform {
  return {
    clock: realClock,
    random: realRandom,
    disk: realDisk,
    network: createRealNetwork(tls, logger),
    host: realHost,
    blocks: new ReusedBlocks(),
    memory: new MemoryBudget('broker', DEFAULT_MEMORY_BYTES),
    tls
  }
}

/** Returns the platform with a new budget for one server; by default, of all the memory for it. */
export function withMemoryBudget(
  platform: Platform,
  kind: ServerKind,
  totalBytes = Math.min(
    platform.host.memoryBytes(),
    platform.budgetBytes ?? Number.POSITIVE_INFINITY
  )
): Platform {
  return { ...platform, memory: new MemoryBudget(kind, totalBytes) }
}

/** Creates a real platform whose timers, ports and connections do not keep the process alive. */
export function createBackgroundPlatform(tls: TlsSettings): Platform {
  const network = createRealNetwork(tls, undefined, true)
  return { ...createRealPlatform(tls), clock: backgroundClock, network }
}

/** Keeps the process alive until the work ends, and settles like it. */
export function inForeground<T>(work: Promise<T>): Promise<T> {
  const timer = realClock.every(60_000, () => {})
  return work.finally(() => timer.cancel())
}
