import { Mutex, type Timer } from '../../platform/index.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import { asError } from '../errors.ts'
import { assignTopic, type Members, type RebalancedGroup } from './rebalance.ts'
import { SubscriptionCheck } from './subscriptionCheck.ts'

/**
 * Backoff before the next rebalance after a failure, ms. It starts short because name servers learn
 * about a new topic just after its first message.
 */
const RETRY_BACKOFF_MS = [10, 20, 50, 100, 200, 500, 1_000] as const

export interface RebalancerHooks {
  /** Returns the full names of the topics to rebalance. */
  topics(): readonly string[]
  /**
   * Reports the queues of one topic that are now assigned to this client. Returning false requests
   * another round.
   */
  assigned(topic: string, queues: readonly MessageQueue[]): Promise<boolean>
  /** Reports a topic that does not exist. */
  missing?(topic: string): Promise<void>
}

/**
 * Rebalances topics across the members of a group, on request and every `intervalMs`. Requests
 * during a round trigger one more round.
 */
export class Rebalancer {
  readonly #group: RebalancedGroup
  readonly #hooks: RebalancerHooks
  readonly #every: Timer
  readonly #subscriptionCheck: SubscriptionCheck
  readonly #rounds = new Mutex()
  #retry: Timer | null = null
  /** Number of consecutive rounds that left a topic unassigned. */
  #unfinished = 0
  #stopped: boolean = false

  constructor(group: RebalancedGroup, intervalMs: number, hooks: RebalancerHooks) {
    this.#group = group
    this.#hooks = hooks
    this.#subscriptionCheck = new SubscriptionCheck(group.instance, group.options.group)
    this.#every = group.instance.platform.clock.every(intervalMs, () => void this.run())
  }

  /** Resolves when a round that begins after the call is over. Never rejects. */
  run(): Promise<void> {
    const { instance, options } = this.#group
    return this.#rounds.coalesce(() =>
      this.#round().catch((error: unknown) =>
        instance.logger.error('LMQ5002: Rebalance failed', {
          group: options.group,
          error: asError(error).message
        })
      )
    )
  }

  stop(): void {
    this.#stopped = true
    this.#every.cancel()
    this.#retry?.cancel()
  }

  async #round(): Promise<void> {
    if (this.#stopped) return
    let unfinished = false
    const known: Members[] = []
    for (const topic of this.#hooks.topics()) {
      const queues = await assignTopic(this.#group, topic, known)
      if (this.#stopped) return
      if (queues === 'missing') await this.#hooks.missing?.(topic)
      if (queues === null || queues === 'missing') unfinished = true
      else if (!(await this.#hooks.assigned(topic, queues))) unfinished = true
    }
    const members = known.at(-1)
    if (members !== undefined) void this.#subscriptionCheck.run(members, this.#hooks.topics)
    this.#retry?.cancel()
    const { clock } = this.#group.instance.platform
    this.#unfinished = unfinished ? this.#unfinished + 1 : 0
    const pauseMs = RETRY_BACKOFF_MS[Math.min(this.#unfinished, RETRY_BACKOFF_MS.length) - 1]
    this.#retry = pauseMs === undefined ? null : clock.after(pauseMs, () => void this.run())
  }
}

/** Returns the queues that a new list adds and removes. */
export function difference(
  before: readonly MessageQueue[],
  after: readonly MessageQueue[]
): { added: MessageQueue[]; removed: MessageQueue[] } {
  const old = new Set(before.map(queueKey))
  const now = new Set(after.map(queueKey))
  return {
    added: after.filter(queue => !old.has(queueKey(queue))),
    removed: before.filter(queue => !now.has(queueKey(queue)))
  }
}

/** Called when the queues of a consumer change, with added and removed queues. */
export type AssignmentListener = (
  added: readonly MessageQueue[],
  removed: readonly MessageQueue[]
) => void

/** Calls the user's listeners with names that have no namespace. Logs their exceptions. */
export function notifyAssignment(
  { instance, options }: Pick<RebalancedGroup, 'instance'> & { options: { group: string } },
  listeners: readonly AssignmentListener[],
  added: readonly MessageQueue[],
  removed: readonly MessageQueue[]
): void {
  const { namespace } = instance
  const plain = (queues: readonly MessageQueue[]): MessageQueue[] =>
    queues.map(queue => namespace.plainQueue(queue))
  const group = namespace.plain(options.group)
  instance.events.emit('rebalanced', { group, added: plain(added), removed: plain(removed) })
  for (const listener of listeners) {
    try {
      listener(plain(added), plain(removed))
    } catch (error) {
      instance.logger.error('LMQ5003: An assignment listener failed', {
        error: asError(error).stack
      })
    }
  }
}
