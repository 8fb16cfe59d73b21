import { pause, settlesWithin } from '../../platform/index.ts'
import type { ClusterContext } from './context.ts'
import type { Forwarder } from './forward/index.ts'

type Needs = Pick<
  ClusterContext,
  'platform' | 'logger' | 'config' | 'store' | 'term' | 'producers' | 'consumers' | 'offsets'
>

/**
 * Time beyond the store's timeout for draining accepted sends before the leadership transfer, and
 * the limit that leaves a stopping process time for the rest, in ms.
 */
const DRAIN_MARGIN_MS = 500
const DRAIN_MS_MAX = 15_000
const DRAIN_POLL_MS = 5
/** Interval for checking whether the clients of a stopping broker have disconnected, in ms. */
const GRACE_POLL_MS = 250

/**
 * `moved`: another member leads and requests can be forwarded to it. `alone`: no member leads or
 * could take over. `hurried`: a second stop() aborted the attempt.
 */
export type HandoverOutcome = 'moved' | 'alone' | 'hurried'

/**
 * The graceful shutdown of a broker: drain accepted requests, transfer the leadership, forward.
 * Single use.
 */
export class Handover {
  readonly #broker: Needs
  readonly #forwarder: Forwarder
  readonly #expedited: Promise<void>
  #resolveExpedited: () => void = () => {}
  #isExpedited: boolean = false

  constructor(broker: Needs, forwarder: Forwarder) {
    this.#broker = broker
    this.#forwarder = forwarder
    this.#expedited = new Promise(resolve => {
      this.#resolveExpedited = resolve
    })
  }

  /** Ends all waits: stop() was called twice. */
  expedite(): void {
    this.#isExpedited = true
    this.#resolveExpedited()
  }

  async run(): Promise<HandoverOutcome> {
    const { store, term, logger } = this.#broker
    this.#forwarder.shortenPolls()
    const { members, selfId } = store.raft.status()
    if (!members.some(({ id, role }) => role === 'voter' && id !== selfId)) {
      await this.#drain()
      return 'alone'
    }
    if (!term.isActive) return store.raft.status().leaderId === null ? 'alone' : 'moved'
    await this.#drain()
    if (this.#isExpedited) return 'hurried'
    const done = await store.raft.transferLeadership().catch(() => false)
    const text = done ? 'Leadership handed over' : 'No other member could take the leadership'
    logger.info(text, { leader: store.raft.status().leaderId })
    return done ? 'moved' : 'alone'
  }

  /** Waits until accepted sends have completed. New requests wait for the next leader. */
  async #drain(): Promise<void> {
    const { store, term } = this.#broker
    const { clock } = this.#broker.platform
    const timeoutMs = Math.min(DRAIN_MS_MAX, store.appendTimeoutMs + DRAIN_MARGIN_MS)
    const deadlineMs = clock.monotonicMs() + timeoutMs
    await this.#waitWhile(() => term.isActive && store.pendingSends > 0, timeoutMs)
    if (!term.isActive) return
    // A fenced leader retries its offsets forever. Without them, messages are only redelivered.
    const leftMs = Math.max(DRAIN_MARGIN_MS, deadlineMs - clock.monotonicMs())
    await settlesWithin(clock, leftMs, store.offsets.awaitApplied())
  }

  /**
   * Forwards until the clients have moved, the grace period ends, or no leader can be elected.
   * `lastLedMs` (monotonic) is when this node last led: clients may still connect here for the
   * grace period after it.
   */
  async forwardDuringGrace(lastLedMs: number): Promise<void> {
    const { config, logger, store } = this.#broker
    const { clock } = this.#broker.platform
    const nowMs = clock.monotonicMs()
    const untilMs = Math.min(nowMs, lastLedMs) + config.settings.shutdownGraceMs
    if (untilMs <= nowMs || this.#isExpedited) return
    logger.info('Forwarding until clients have moved', {
      leader: store.raft.status().leaderId,
      graceMs: Math.round(untilMs - nowMs)
    })
    const isOver = (): boolean =>
      clock.monotonicMs() >= untilMs || !this.#hasClients() || this.#lacksQuorum()
    do await settlesWithin(clock, GRACE_POLL_MS, this.#expedited)
    while (!this.#isExpedited && !isOver())
  }

  /**
   * Waits for the responses to forwarded requests, and to pops that await their commit, before
   * connections are closed, up to forwardTimeoutMillis.
   */
  async drain(): Promise<void> {
    await this.#waitWhile(
      () => this.#hasForwarded() || this.#isCommitting() || !this.#broker.offsets.sendBacks.isEmpty,
      this.#broker.config.values.forwardTimeoutMillis
    )
  }

  /** Waits until `condition` returns false, the timeout expires, or `expedite` is called. */
  async #waitWhile(condition: () => boolean, timeoutMs: number): Promise<void> {
    const { clock } = this.#broker.platform
    const untilMs = clock.monotonicMs() + timeoutMs
    while (condition() && !this.#isExpedited && clock.monotonicMs() < untilMs)
      await pause(clock, DRAIN_POLL_MS)
  }

  #isCommitting(): boolean {
    const { lastIndex, appliedIndex } = this.#broker.store.raft.status()
    return this.#broker.term.isActive && appliedIndex < lastIndex
  }

  #lacksQuorum(): boolean {
    const { leaderId, members } = this.#broker.store.raft.status()
    const voters = members.filter(({ role }) => role === 'voter')
    return leaderId === null && 2 * voters.filter(each => each.connected).length <= voters.length
  }

  #hasForwarded(): boolean {
    return this.#forwarder.inFlight > 0 || this.#forwarder.heldRequests > 0
  }

  #hasClients(): boolean {
    return (
      this.#hasForwarded() ||
      this.#broker.producers.groups().length > 0 ||
      this.#broker.consumers.groups().length > 0
    )
  }
}
