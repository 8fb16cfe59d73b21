import { type Clock, pause } from '../platform/index.ts'
import type { RequestOf } from '../protocol/index.ts'
import type { NamesrvConfig } from './config.ts'
import type { RouteTable } from './routeTable.ts'

/**
 * Time in which running brokers find a restarted name server, ms. They retry every second, and
 * clients wait three for a response.
 */
const SETTLING_MS = 2_000
/**
 * A running leader that registers later than this has not noticed the restart, as after a power
 * loss, ms. The others then come with their next periodic registration. A new group whose first
 * election was late looks the same.
 */
const UNNOTICED_MS = 5_000
/**
 * Longest wait for the groups that a leader has named, ms. Leaders query each name server every
 * 5 s, so they notice any restart within that time, and one that is elected meanwhile is as fast.
 */
const PEERS_MS = 15_000
const PEERS_CHARACTERS_MAX = 8_192
const POLL_MS = 20
const HELD_REQUESTS_MAX = 10_000

interface Awaited {
  readonly names: Set<string>
  /** Monotonic times of the cluster's first registration, and of the end of the wait, ms. */
  readonly sinceMs: number
  readonly untilMs: number
  readonly isFinal: boolean
}

/**
 * The time after a name server's start in which a missing topic may belong to a broker that has
 * not registered yet. It ends soon after the first leader has, or after `waitSecondsForService`.
 * A known topic may still lack a group, and clients would map its keys to the remaining queues.
 */
export class WarmUp {
  readonly #clock: Clock
  readonly #config: NamesrvConfig
  readonly #table: RouteTable
  /** The groups that were listed before the restart and are not back yet, by cluster. */
  readonly #awaited = new Map<string, Awaited>()
  readonly #hasAllGroups: () => boolean
  readonly #startedMs: number
  /** Monotonic time by which all leaders should have followed the first one, ms. */
  #settledMs: number | null = null
  /** Monotonic time up to which a request waits for registrations, ms. */
  #heldUntilMs: number
  #awaitsAllGroups = false
  #held = 0

  constructor(clock: Clock, config: NamesrvConfig, table: RouteTable, hasAllGroups: () => boolean) {
    this.#table = table
    this.#clock = clock
    this.#config = config
    this.#hasAllGroups = hasAllGroups
    this.#startedMs = clock.monotonicMs()
    this.#heldUntilMs = this.#startedMs + SETTLING_MS
  }

  get #limitMs(): number {
    return this.#startedMs + this.#config.values.waitSecondsForService * 1_000
  }

  /** Returns whether the topic's route is complete, or its lack means that it does not exist. */
  isReadyFor(topic: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#limitMs) return true
    const { topics, groups } = this.#table
    const hosts = [...(topics.get(topic)?.keys() ?? [])].map(name => groups.get(name)?.clusterName)
    for (const cluster of this.awaitedGroups().values())
      if (hosts.length === 0 || hosts.includes(cluster)) return false
    if (hosts.length > 0) return true
    const isSettled = this.#settledMs !== null && nowMs >= this.#settledMs
    return isSettled && (!this.#awaitsAllGroups || this.#hasAllGroups())
  }

  /** Returns the cluster of each group that it waits for, by broker name. */
  awaitedGroups(): Map<string, string> {
    const nowMs = this.#clock.monotonicMs()
    const groups = new Map<string, string>()
    for (const [cluster, { names, untilMs }] of this.#awaited)
      if (nowMs < untilMs) for (const name of names) groups.set(name, cluster)
    return groups
  }

  /** Records a leader's registration. RocketMQ's brokers report neither uptime nor peers. */
  leaderRegistered(header: RequestOf<'REGISTER_BROKER'>['header']): void {
    const { clusterName, brokerName, uptimeMs, peers = '', relayed = false } = header
    const nowMs = this.#clock.monotonicMs()
    const ownUptimeMs = nowMs - this.#startedMs
    // If the first leader started after this server, the whole cluster may be starting.
    const isStarting = uptimeMs !== undefined && uptimeMs <= ownUptimeMs
    const isFirst = this.#settledMs === null
    this.#settledMs ??= isStarting ? nowMs : nowMs + SETTLING_MS
    if (isFirst) this.#heldUntilMs = nowMs + SETTLING_MS
    for (const { names } of this.#awaited.values()) names.delete(brokerName)
    // The first running leader decides. Others do not know which groups were missing before.
    const known = this.#awaited.get(clusterName)
    if (nowMs >= this.#limitMs) this.#awaited.clear()
    else if (peers !== '' && (known === undefined || (!known.isFinal && !isStarting))) {
      const named = peers.slice(0, PEERS_CHARACTERS_MAX).split(';')
      const sinceMs = known?.sinceMs ?? nowMs
      this.#awaited.set(clusterName, {
        names: new Set(named.filter(name => !this.#table.hasTopicsOf(name))),
        sinceMs,
        // A cluster that starts without one of its groups delays requests, and fails none.
        untilMs: isStarting ? this.#heldUntilMs : sinceMs + PEERS_MS,
        isFinal: !isStarting && !relayed
      })
    }
    if (!isFirst) return
    this.#awaitsAllGroups = uptimeMs !== undefined && !isStarting && ownUptimeMs > UNNOTICED_MS
  }

  /**
   * Resolves when `isReadyFor`, or when no registration is imminent. A consumer of the Go client
   * fails to start after any error, so a late route serves it better.
   */
  async hold(topic: string): Promise<void> {
    if (this.#held >= HELD_REQUESTS_MAX) return
    const untilMs = this.#heldUntilMs
    this.#held += 1
    while (!this.isReadyFor(topic) && this.#clock.monotonicMs() < untilMs)
      await pause(this.#clock, POLL_MS)
    this.#held -= 1
  }
}
