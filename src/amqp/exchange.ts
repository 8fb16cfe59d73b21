import type { ReceivedMessage } from '../client/index.ts'
import type { PoppedMessage } from '../client/parts.ts'
import type { Feed, GatewayNotices, Item } from '../gateway/index.ts'
import { type Clock, type Logger, reasonOf, type Timer } from '../platform/index.ts'
import { lookupOf } from './message.ts'
import { parseSelector } from './selector.ts'

/** Interval at which a gateway repeats its query while it has unmatched messages, ms. */
const QUERY_INTERVAL_MS = 20_000
/** How long after a query new consumers are still announced, ms. */
const QUERY_TTL_MS = 2 * QUERY_INTERVAL_MS
/** How long a query is delayed to batch further unmatched messages, ms. */
const QUERY_LINGER_MS = 20
/** Maximum number of messages that a gateway hands over at once. */
const FORWARDED_MAX = 100
/** Maximum number of groups for which other gateways' queries are remembered. */
const QUERIED_GROUPS_MAX = 10_000

/**
 * Tag of notices between gateways in the topic of temporary destinations. No client's address has
 * it.
 */
export const NOTICE_TAG = 'gateways:notices'

/** A popped message that its gateway hands over to another, which reads it from the log. */
export interface ForwardedMessage {
  readonly offsetMessageId: string
  readonly brokerName: string
  readonly handle: string
  readonly failures: number
}

export type Notice =
  /** The sender has messages of the group that none of its consumers selects. */
  | { readonly kind: 'ask'; readonly group: string }
  /** Selectors of the group's consumers at the sender, empty for a consumer without one. */
  | {
      readonly kind: 'tell'
      readonly group: string
      readonly selectors: readonly string[]
      /** Number of messages that the sender can accept. */
      readonly room: number
    }
  | {
      readonly kind: 'pass'
      readonly to: string
      readonly group: string
      readonly messages: readonly ForwardedMessage[]
    }

export interface SelectorHandoffHost {
  readonly id: string
  readonly notices: GatewayNotices<Notice>
  readonly clock: Clock
  readonly logger: Logger
  /** Returns the feed of a consumer group; undefined if this gateway has none. */
  feedOf(group: string): Feed | undefined
  /** Rejects if the message does not belong to the group's queue. */
  read(passed: ForwardedMessage, group: string): Promise<PoppedMessage>
}

/**
 * Hands over queue messages that no consumer of this gateway selects, but a consumer of another
 * gateway does. The receiver of a popped message can acknowledge it just like the gateway that
 * popped it.
 */
export class SelectorHandoff {
  readonly #host: SelectorHandoffHost
  /** Monotonic time of another gateway's last query, by group, ms. */
  readonly #queriedMs = new Map<string, number>()
  /**
   * Groups whose queries still need a response, because there was no capacity or another consumer
   * has joined.
   */
  readonly #pendingResponses = new Set<string>()
  readonly #queryTimers = new Map<string, Timer>()
  /** Groups whose next query is due immediately. */
  readonly #gathering = new Set<string>()

  constructor(host: SelectorHandoffHost) {
    this.#host = host
  }

  close(): void {
    for (const timer of this.#queryTimers.values()) timer.cancel()
    this.#queryTimers.clear()
  }

  /** Called when the group's feed has new messages that none of its consumers selects. */
  unmatched(group: string): void {
    if (this.#gathering.has(group)) return
    this.#gathering.add(group)
    this.#queryTimers.get(group)?.cancel()
    this.#scheduleQuery(QUERY_LINGER_MS, group)
  }

  #scheduleQuery(delayMs: number, group: string): void {
    const { clock, feedOf } = this.#host
    const query = (): void => {
      this.#queryTimers.delete(group)
      this.#gathering.delete(group)
      if (feedOf(group)?.hasUnmatched !== true) return
      this.#host.notices.send({ kind: 'ask', group })
      this.#scheduleQuery(QUERY_INTERVAL_MS, group)
    }
    this.#queryTimers.set(group, clock.after(delayMs, query))
  }

  /** Called when a consumer of the group has joined. */
  joined(group: string): void {
    const queriedMs = this.#queriedMs.get(group)
    if (queriedMs === undefined) return
    if (this.#host.clock.monotonicMs() - queriedMs < QUERY_TTL_MS) this.#pendingResponses.add(group)
    else this.#queriedMs.delete(group)
  }

  /** Called when the group's feed has capacity for messages of other gateways. */
  capacityFreed(group: string): void {
    if (this.#pendingResponses.delete(group)) this.#respond(group)
  }

  #respond(group: string): void {
    const feed = this.#host.feedOf(group)
    if (feed === undefined || feed.consumers.size === 0) return
    const capacity = Math.min(feed.capacity, FORWARDED_MAX)
    if (capacity === 0) {
      this.#pendingResponses.add(group)
      return
    }
    const selectors = [...new Set([...feed.consumers].map(({ selector }) => selector))]
    this.#host.notices.send({ kind: 'tell', group, selectors, room: capacity })
  }

  /** Handles a notice of any gateway. */
  async onNotice(signed: string): Promise<void> {
    const { id, clock, notices } = this.#host
    try {
      const notice = notices.read(signed)
      if (notice === null) return
      if (notice.kind === 'pass') {
        if (notice.to === id) await this.#acceptForwarded(notice.group, notice.messages)
      } else if (notice.kind === 'tell') this.#forward(notice.from, notice)
      else {
        if (this.#queriedMs.size >= QUERIED_GROUPS_MAX) {
          this.#queriedMs.clear()
          this.#pendingResponses.clear()
        }
        this.#queriedMs.set(notice.group, clock.monotonicMs())
        this.#respond(notice.group)
      }
    } catch (error) {
      this.#logFailure(error)
    }
  }

  /** Hands messages over to another gateway whose consumers select them. */
  #forward(
    to: string,
    { group, selectors: texts, room: capacity }: Extract<Notice, { kind: 'tell' }>
  ): void {
    const selectors = texts.map(text => (text === '' ? () => true : parseSelector(text)))
    const isSelected = (message: ReceivedMessage): boolean => {
      const lookup = lookupOf(message)
      return selectors.some(selector => selector(lookup))
    }
    const countMax = Math.min(capacity, FORWARDED_MAX)
    const items = this.#host.feedOf(group)?.forward(isSelected, countMax) ?? []
    if (items.length === 0) return
    this.#host.notices.send({ kind: 'pass', to, group, messages: items.map(toForwardedMessage) })
    // More may be waiting than the receiver had capacity for.
    if (items.length === countMax) this.unmatched(group)
  }

  /**
   * Accepts messages from another gateway. Unreadable ones are redelivered after their invisible
   * time.
   */
  async #acceptForwarded(group: string, messages: readonly ForwardedMessage[]): Promise<void> {
    const read = async (passed: ForwardedMessage): Promise<readonly PoppedMessage[]> => {
      try {
        return [await this.#host.read(passed, group)]
      } catch (error) {
        this.#logFailure(error)
        return []
      }
    }
    this.#host.feedOf(group)?.take((await Promise.all(messages.map(read))).flat())
  }

  #logFailure(error: unknown): void {
    const reason = reasonOf(error)
    this.#host.logger.warn('LMQ6303: Messages from other gateways may be delayed', { reason })
  }
}

function toForwardedMessage({ message, failures }: Item): ForwardedMessage {
  const { offsetMessageId, queue } = message
  const { handle } = message as PoppedMessage
  return { offsetMessageId, brokerName: queue.brokerName, handle, failures }
}
