import { reasonOf } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import {
  type ConsumerOffset,
  type GroupQueue,
  NUMBER_VALUES,
  ValueMap
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ConsumerTable } from '../clients/consumers.ts'

type Needs = Pick<CoreContext, 'store' | 'term' | 'logger' | 'config'> & {
  readonly consumers: ConsumerTable
}

/** Offsets by `keyOf`. */
const RESETS = new ValueMap('resetOffsets', NUMBER_VALUES)

/** A reset that push consumers were notified of (220), and that a pull has yet to confirm. */
interface Notified {
  readonly offset: number
  /** Ids of the broadcasting members that have yet to follow; null if any one pull ends it. */
  readonly broadcasters: Set<string> | null
  /** The connections on which a pull was deferred. */
  readonly deferred: WeakSet<Connection>
}

/**
 * Offsets that were reset at the broker (`useServerSideResetOffset` of RocketMQ 5.3) and that their
 * consumers do not know yet. The next pull returns the offset, and consumers' commits are ignored
 * until then. Resets are in the log, so that a new leader continues them. A reset ends when the
 * queue is pulled from its offset; RocketMQ clears it with the first response, even a lost one.
 */
export class PendingResets {
  readonly #broker: Needs
  /** Finished resets whose removal is not committed yet. */
  readonly #ending = new Set<string>()
  /** By `keyOf`. Only for the current term: another leader may have made a later reset. */
  readonly #notified = new Map<string, Notified>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Returns the offset from which the consumer must pull; null if no reset is pending. */
  find(group: string, topic: string, queueId: number): number | null {
    const { tables } = this.#broker.store
    if (RESETS.size(tables) === 0 || !this.#broker.term.isActive) return null
    const key = keyOf(group, topic, queueId)
    const offset = RESETS.get(tables, key)
    return offset === undefined || this.#ending.has(key) ? null : offset
  }

  /** Expects the next pulls of notified members to start at the offset of a reset. */
  expect(at: ConsumerOffset, broadcasters: Set<string> | null): void {
    if (this.#notified.size === 0) this.#broker.term.onEnd(() => this.#notified.clear())
    const key = keyOf(at.group, at.topic, at.queueId)
    this.#notified.set(key, { offset: at.offset, broadcasters, deferred: new WeakSet() })
  }

  /**
   * Returns the offset to which a pull must be moved; null if it may run. The first pull that
   * misses a notified offset is deferred, because it may have crossed the notification, and Go
   * reads a queue twice if it gets both. A pull after that response has ignored the notification.
   */
  check(pull: ConsumerOffset & { readonly connection: Connection }): number | 'defer' | null {
    const { store, config, consumers } = this.#broker
    if (this.#notified.size === 0 && RESETS.size(store.tables) === 0) return null
    const { group, topic, queueId, connection } = pull
    const key = keyOf(group, topic, queueId)
    const notified = this.#notified.get(key)
    const clientId = consumers.find(group)?.members.get(connection.id)?.clientId ?? ''
    if (notified?.broadcasters?.has(clientId) === false) return null
    const offset = notified?.offset ?? this.find(group, topic, queueId)
    if (offset === null) return null
    // After a fork, the client may get the other end of a gap from its offset query.
    const isAt = [offset, store.queues.resolve(topic, queueId, offset)].includes(pull.offset)
    // A member may have followed a notification, and read on at a follower.
    const mayBePast = notified && pull.offset > offset && config.values.slaveReadEnable
    if (!isAt && !mayBePast) {
      if (notified === undefined || notified.deferred.has(connection)) return offset
      notified.deferred.add(connection)
      return 'defer'
    }
    if (notified?.broadcasters) notified.broadcasters.delete(clientId)
    else this.complete(group, topic, queueId)
    return null
  }

  /** Returns whether this follower must leave a pull to the leader, which announces its reset. */
  awaitsLeader({ group, topic, queueId }: GroupQueue): boolean {
    const { store, term } = this.#broker
    if (term.isActive || store.raft.leaderId === null) return false
    return RESETS.size(store.tables) > 0 && RESETS.has(store.tables, keyOf(group, topic, queueId))
  }

  /**
   * Stores resets and the group's new offsets. Resolves when they are committed. Rejects as
   * `LeaderTerm.execute`.
   */
  async put(
    term: LeaderTerm,
    group: string,
    topic: string,
    offsets: readonly { queueId: number; offset: number }[]
  ): Promise<void> {
    await Promise.all([
      ...offsets.map(({ queueId, offset }) => {
        const key = keyOf(group, topic, queueId)
        this.#ending.delete(key)
        this.#notified.delete(key)
        return term.execute(RESETS.put(key, offset), { group })
      }),
      term.execute(
        {
          type: 'setOffsets',
          offsets: offsets.map(offset => ({ group, topic, ...offset }))
        },
        { group }
      )
    ])
    // Consumers could commit until the resets were applied. An unchanged offset writes nothing.
    await Promise.all(
      offsets
        .filter(({ queueId, offset }) => this.find(group, topic, queueId) === offset)
        .map(offset => term.commitOffsetAndWait({ group, topic, ...offset }, { mayGoBack: true }))
    )
  }

  /** Ends the queue's reset, if any: the consumer pulls from its offset, or another replaces it. */
  complete(group: string, topic: string, queueId: number): void {
    this.#notified.delete(keyOf(group, topic, queueId))
    if (this.find(group, topic, queueId) !== null)
      this.#end(this.#broker.term, keyOf(group, topic, queueId))
  }

  /** Removes the resets of a deleted topic or group. */
  remove(term: LeaderTerm, of: { group?: string; topic?: string }): void {
    for (const key of [...RESETS.keys(this.#broker.store.tables), ...this.#notified.keys()]) {
      const [topic, group] = key.split('@')
      if (of.topic !== topic && of.group !== group) continue
      if (!this.#notified.delete(key)) this.#end(term, key)
    }
  }

  #end(term: LeaderTerm, key: string): void {
    if (this.#ending.has(key)) return
    this.#ending.add(key)
    term
      .execute(RESETS.put(key, null), { group: key.split('@')[1]! })
      .catch((error: unknown) => {
        const reason = reasonOf(error)
        this.#broker.logger.warn('LMQ3057: Failed to remove a completed offset reset', {
          key,
          reason
        })
      })
      .finally(() => this.#ending.delete(key))
  }
}

/** Names contain no `@`. */
function keyOf(group: string, topic: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`
}
