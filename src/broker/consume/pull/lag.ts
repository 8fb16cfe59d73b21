import { BoundedMap, type Timer } from '../../../platform/index.ts'
import type { RaftStatus } from '../../../raft/index.ts'
import { followerBrokerId } from '../../config/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { Pull } from './pull.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'logger' | 'config' | 'store' | 'term'>

/** Interval of the checks, in ms. */
const CHECK_INTERVAL_MS = 250
/**
 * Number of checks in which a member must apply what its leader has committed. Counting checks
 * discounts the stalls of this process.
 */
const CHECKS_MAX = 4
/** A consumer that returns with the same offset within this time was not served elsewhere, ms. */
const RETURN_MS = 2_000
/** Maximum number of consumers' queues whose last redirect is remembered. */
const REDIRECTS_MAX = 50_000
const LEADER_BROKER_ID = 0

interface Redirect {
  readonly offset: number
  readonly atMs: number
  /** Number of suggestions that did not help. */
  readonly failures: number
}

/**
 * Detects that this member lags behind its group, whatever the cause, and chooses the member that
 * its consumers should pull from instead.
 *
 * RocketMQ's clients send a queue's next pull to the `suggestWhichBrokerId` of the last response.
 * Their route may be 30 s old, and then lists a former leader as id 0 and the new one under its id
 * as a follower. The new leader suggests id 0 again, so until the route is refreshed, each pull
 * takes one more round trip through this member.
 */
export class MemberLag {
  lags: boolean = false
  /** Whether a leader is known to have more. Otherwise this member may be the best there is. */
  isBehindLeader: boolean = false
  readonly #broker: Needs
  /** The leader's commit index at the last checks, oldest first; infinite without a leader. */
  readonly #commitIndexes: number[] = []
  /** Broker ids to suggest, the best first; empty while this member does not lag. */
  #brokerIds: readonly number[] = []
  #redirects: BoundedMap<string, Redirect> | null = null
  #timer: Timer | null = null

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Calls `whileLagging` after each check that finds this member lagging. */
  start(whileLagging: () => void): void {
    this.#timer = this.#broker.platform.clock.every(CHECK_INTERVAL_MS, () => {
      this.#check()
      if (this.lags) whileLagging()
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#brokerIds = []
    this.lags = this.isBehindLeader = false
  }

  /**
   * Returns whether the consumer was just redirected, and is back without progress. Its client
   * ignores suggestions or does not know that id, or the other member lags too. Redirecting it
   * again immediately would cause a busy loop.
   */
  hasReturned(pull: Pull): boolean {
    const last = this.#redirects?.get(keyOf(pull))
    return last?.offset === pull.offset && pull.arrivedMs - last.atMs < RETURN_MS
  }

  /** Returns the broker id for the consumer's next pull: another one if the last did not help. */
  suggest(pull: Pull): number {
    const key = keyOf(pull)
    this.#redirects ??= new BoundedMap(REDIRECTS_MAX)
    const failures = (this.#redirects.get(key)?.failures ?? 0) + (this.hasReturned(pull) ? 1 : 0)
    const atMs = this.#broker.platform.clock.monotonicMs()
    this.#redirects.set(key, { offset: pull.offset, atMs, failures })
    return this.#brokerIds[failures % this.#brokerIds.length] ?? LEADER_BROKER_ID
  }

  #check(): void {
    const { store, logger } = this.#broker
    const lagged = this.lags
    if (this.#broker.term.isActive && !lagged) {
      this.#commitIndexes.length = 0
      return
    }
    const status = store.raft.status()
    this.#brokerIds = this.#isLate(status) ? this.#alternatives(status) : []
    this.lags = this.#brokerIds.length > 0
    this.isBehindLeader = this.lags && status.leaderId !== null
    if (this.lags === lagged) return
    this.#redirects = null
    logger.info(
      this.lags
        ? 'Redirecting consumers: this member lags behind its group'
        : 'Serving consumers again',
      { leader: status.leaderId, appliedIndex: status.appliedIndex, behind: status.behind }
    )
  }

  #isLate({ role, leaderId, behind, lastIndex, commitIndex, appliedIndex }: RaftStatus): boolean {
    const indexes = this.#commitIndexes
    if (role === 'leader') indexes.length = 0
    else if (leaderId === null) indexes.push(Number.POSITIVE_INFINITY)
    else indexes.push(behind > 0 ? lastIndex + behind : commitIndex)
    if (indexes.length > CHECKS_MAX + 1) indexes.shift()
    return indexes.length > CHECKS_MAX && indexes.every(index => index > appliedIndex)
  }

  #alternatives({ leaderId, selfId, members }: RaftStatus): number[] {
    // A slave without its master is all that its consumers have.
    if (this.#broker.config.settings.part !== 'member')
      return leaderId === null ? [] : [LEADER_BROKER_ID]
    if (leaderId !== null) return [followerBrokerId(leaderId), LEADER_BROKER_ID]
    const others = members.filter(({ id, role }) => role === 'voter' && id !== selfId)
    const connected = others.filter(({ connected }) => connected)
    return (connected.length > 0 ? connected : others).map(({ id }) => followerBrokerId(id))
  }
}

function keyOf({ connection, group, topic, queueId }: Pull): string {
  return `${connection.id}@${group}@${topic}@${queueId}`
}
