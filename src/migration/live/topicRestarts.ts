import { forEachConcurrently } from '../../platform/index.ts'
import { type Command, jsonValues, type Store, ValueMap } from '../../store/index.ts'
import type { CopyParts, CopyWriter } from './copyWriter.ts'

/** The state of a topic whose copy was restarted. Positions are in the master's log. */
interface Restart {
  /** By queue id: messages before this position are no longer in the master's queue. */
  readonly since: Readonly<Record<number, number>>
  /** The topic is being copied again from this position; null when that is complete. */
  readonly from: number | null
}

const RESTARTS = new ValueMap('sourceRestarts', jsonValues<Restart>())

/** Ends a copy, so that the next one reads an earlier part of the master's log. */
export class RewindSignal extends Error {
  override readonly name = 'RewindSignal'
}

/** Returns the first position from which a topic must be copied again; infinite if none must. */
export function rewindPosition({ tables }: Store): number {
  let position = Number.POSITIVE_INFINITY
  for (const [, { from }] of RESTARTS.entries(tables))
    position = Math.min(position, from ?? position)
  return position
}

/**
 * RocketMQ's log does not record that a topic was deleted, or that `cleanExpiredCQ` removed one of
 * its queues: the offsets of a queue just begin again. The store can only empty a whole topic,
 * whose other queues may hold current messages. So the topic is emptied and copied again, without
 * the messages that the master's queues no longer have.
 */
export class TopicRestarts {
  readonly #parts: CopyParts
  readonly #writer: CopyWriter
  readonly #restarts: Map<string, Restart>

  constructor(parts: CopyParts, writer: CopyWriter) {
    this.#parts = parts
    this.#writer = writer
    this.#restarts = new Map(RESTARTS.entries(parts.store.tables))
  }

  has(topic: string): boolean {
    return this.#restarts.has(topic)
  }

  /** Whether the message at this position is known to be missing from the master's queue. */
  isObsolete(topic: string, queueId: number, position: number): boolean {
    return position < (this.#restarts.get(topic)?.since[queueId] ?? 0)
  }

  /** Whether the topic is being copied again at this position. */
  isRepeated(topic: string, position: number): boolean {
    return position >= (this.#restarts.get(topic)?.from ?? Number.POSITIVE_INFINITY)
  }

  /** Returns the commands that record that all topics were copied again. */
  *complete(): Iterable<Command> {
    for (const [topic, { since, from }] of this.#restarts)
      if (from !== null) yield this.#put(topic, { since, from: null })
  }

  /** Returns the commands that remove what is known about the topics that are not listed. */
  *retain(topics: { has(topic: string): boolean }): Iterable<Command> {
    for (const topic of this.#restarts.keys()) if (!topics.has(topic)) yield this.#put(topic, null)
  }

  /**
   * Returns whether the master's queue has a message before `position` that a restart of the topic
   * has not looked for yet.
   */
  async hasEarlier(topic: string, queueId: number, position: number): Promise<boolean> {
    const first = (await this.#parts.master.queueStart(topic, queueId)) ?? position
    return first < position && first !== this.#restarts.get(topic)?.since[queueId]
  }

  /** Returns whether the master's queue is empty, or begins where no restart has looked yet. */
  async hasOtherStart(topic: string, queueId: number): Promise<boolean> {
    const range = await this.#parts.master.range(topic, queueId)
    if (range === null) return false
    if (range.first >= range.end) return true
    const first = await this.#parts.master.positionAt(topic, queueId, range.first)
    return first !== null && first !== this.#restarts.get(topic)?.since[queueId]
  }

  /**
   * Empties a topic. `position` is where the copy has got to, and `queueId` a queue whose earlier
   * messages are obsolete. `more` are queues that the master may have beyond the topic's number.
   * Rejects with RewindSignal if current messages lie before `position`.
   */
  async restart(
    topic: string,
    position: number,
    queueId: number | null,
    more: Iterable<number>
  ): Promise<void> {
    const { store, master, clock, logger } = this.#parts
    const { tables, queues } = store
    const settings = tables.topics.get(topic)!
    const known = this.#restarts.get(topic)
    const since = { ...known?.since }
    // A queue that is empty after this has lost the messages that were dispatched before.
    const dispatched = await master.awaitDispatched(position, clock)
    // An earlier restart may have emptied queues that are not copied again yet.
    const ids = [...queues.queueIds(topic), ...Object.keys(since).map(Number), ...more]
    const ranges = await master.ranges(settings, ids)
    let first = position
    await forEachConcurrently(new Set([...ranges.keys(), ...ids]), async id => {
      // A deleted topic has no statistics. An unknown start would rewind to the log's first byte.
      const range = ranges.get(id) ?? (await master.range(topic, id))
      const isEmpty = range !== null && range.first >= range.end
      const found = isEmpty ? dispatched : await master.queueStart(topic, id)
      since[id] = Math.max(found ?? since[id] ?? 0, id === queueId ? position : 0)
      if (id !== queueId) first = Math.min(first, found ?? 0)
    })
    const from = first < position || (known?.from ?? null) !== null ? first : null
    logger.info('Copying a topic again, because its queues have begun anew', { topic })
    await this.#writer.execute([
      this.#put(topic, { since, from }),
      // Its offsets are the master's, so no epoch begins.
      { type: 'deleteTopic', topic, endOffset: null },
      { type: 'putTopic', topic: settings }
    ])
    if (first < position) throw new RewindSignal(`${topic} was recreated, and must be copied again`)
  }

  #put(topic: string, restart: Restart | null): Command {
    if (restart === null) this.#restarts.delete(topic)
    else this.#restarts.set(topic, restart)
    return RESTARTS.put(topic, restart)
  }
}
