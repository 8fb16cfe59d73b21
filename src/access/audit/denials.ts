import { type Clock, networkOf, type Timer } from '../../platform/index.ts'
import type { AuditEvent } from '../../protocol/index.ts'

/** Period in which repeated denials are counted instead of written, ms. */
const WINDOW_MS = 10_000
/** Different denials of one source that a window lists; further ones are only counted. */
const KINDS_MAX = 20
/** Unauthenticated networks that a window lists; further ones share one source. */
const NETWORKS_MAX = 200
/** Placeholder for the fields of denials that are only counted. */
const WILDCARD = '*'

/** A denial that was written, and how often it has recurred since. */
interface Repeated {
  last: AuditEvent
  count: number
}

/**
 * Aggregates denials, so that a flood from one source hides no denial of another. A source is an
 * authenticated account, or else a network. Each denial is either written or counted.
 */
export class Denials {
  readonly #clock: Clock
  readonly #write: (event: AuditEvent) => void
  readonly #sources = new Map<string, Map<string, Repeated>>()
  #timer: Timer | null = null

  constructor(clock: Clock, write: (event: AuditEvent) => void) {
    this.#clock = clock
    this.#write = write
  }

  /** `host` is the client's IP address. */
  add(event: AuditEvent, host: string): void {
    this.#timer ??= this.#clock.after(WINDOW_MS, () => this.flush())
    const source = this.#sourceOf(event, host)
    const kinds = this.#sources.get(source) ?? new Map<string, Repeated>()
    this.#sources.set(source, kinds)
    const { account, action, resource, reason } = event
    const kind = [account, host, action, resource, reason].join('\n')
    const known = kinds.get(kind)
    if (known !== undefined) {
      known.last = event
      known.count++
    } else if (kinds.size < KINDS_MAX) {
      kinds.set(kind, { last: event, count: 0 })
      this.#write(event)
    } else {
      const count = (kinds.get(WILDCARD)?.count ?? 0) + 1
      const named = event.outcome === 'denied' ? account : WILDCARD
      const last = { ...event, account: named, action: WILDCARD, resource: WILDCARD }
      kinds.set(WILDCARD, { last, count })
    }
  }

  /** Writes the counts, and begins a new window. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = null
    for (const kinds of this.#sources.values())
      for (const { last, count } of kinds.values())
        if (count > 0) this.#write(count === 1 ? last : { ...last, count })
    this.#sources.clear()
  }

  #sourceOf({ outcome, account }: AuditEvent, host: string): string {
    if (outcome === 'denied') return `account ${account}`
    const network = networkOf(host)
    return this.#sources.has(network) || this.#sources.size < NETWORKS_MAX ? network : WILDCARD
  }
}
