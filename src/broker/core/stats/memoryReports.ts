import { BoundedMap, type Clock, MEMORY_SHARES } from '../../../platform/index.ts'
import { type MemoryReport, SERVER_REPORT_MS } from '../../../protocol/index.ts'

const SERVERS_MAX = 256
const SERVER_NAME = /^[!-~]{1,128}$/
const KEPT_MS = 3 * SERVER_REPORT_MS
const SHARES = [...Object.keys(MEMORY_SHARES), 'process']

/** The last reports of the gateways and proxies that report to this member. */
export class MemoryReports {
  readonly #clock: Clock
  readonly #byServer = new BoundedMap<string, MemoryReport & { readonly atMs: number }>(SERVERS_MAX)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The reports of the last 30 seconds. */
  get all(): MemoryReport[] {
    const nowMs = this.#clock.monotonicMs()
    this.#byServer.evictWhile(({ atMs }) => nowMs - atMs > KEPT_MS)
    return [...this.#byServer.values()]
  }

  /** Records a report. Ignores unknown shares, and names that are long or not printable. */
  record({ server, shares }: MemoryReport): void {
    if (!SERVER_NAME.test(server)) return
    const known = SHARES.flatMap(name => shares.find(({ share }) => share === name) ?? [])
    this.#byServer.set(server, { server, shares: known, atMs: this.#clock.monotonicMs() })
  }
}
