import { endOfTurn } from '../../../platform/index.ts'
import type {
  PopAck,
  PopChange,
  PopCheckpoint,
  PopCheckpointRef,
  Store
} from '../../../store/index.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'store'>

/** Acknowledgements of one command; a turn of the event loop may make several. */
const ACKS_MAX = 2_000

/**
 * Messages in flight as the leader knows them beyond the log's tables: acknowledgements of this
 * turn of the event loop, which leave as one command, and batches that are being given out again,
 * which nobody can change.
 */
export class InFlight {
  readonly #broker: Needs
  #acks: PopAck[] = []
  #leaving: Promise<void> | null = null
  /** Commands under way that take messages out of flight. */
  #pending = 0
  readonly #reviving = new Set<PopCheckpoint>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Resolves when all earlier requests are applied. Rejects as `Store.execute`. */
  async settle(): Promise<void> {
    if (this.#pending === 0) return
    const { store, platform } = this.#broker
    await endOfTurn(platform.clock)
    // An empty command: it is applied after all of them.
    await store.execute({ type: 'popAcks', acks: [] })
  }

  /** Closes batches to requests: from now on they come too late. */
  close(checkpoints: readonly PopCheckpoint[]): void {
    for (const checkpoint of checkpoints) this.#reviving.add(checkpoint)
  }

  /** Opens batches again: they are done, or their time was extended. */
  open(checkpoints: readonly PopCheckpoint[]): void {
    for (const checkpoint of checkpoints) this.#reviving.delete(checkpoint)
  }

  /**
   * Returns the batch that has the message of this handle, if it can still be taken out of flight.
   */
  holding(ref: PopCheckpointRef, offset: number): PopCheckpoint | undefined {
    const checkpoint = this.#broker.store.tables.pops.holding(ref, offset)
    return checkpoint === undefined || this.#reviving.has(checkpoint) ? undefined : checkpoint
  }

  /**
   * Resolves when the acknowledgement is applied; at once if there is nothing to do. Rejects as
   * `Store.execute`.
   */
  async acknowledge(ack: PopAck): Promise<void> {
    // A renewal that precedes the acknowledgement in the log moves the message to another batch.
    for (let acks = this.located(ack); acks.length > 0; acks = this.located(ack)) {
      this.#acks.push(...acks)
      this.#leaving ??= this.#leave()
      await this.#leaving
    }
  }

  /** Returns what is in flight of it, by the batches that have it now. */
  located({ offsets, ...ref }: PopAck): PopAck[] {
    const byBatch = new Map<PopCheckpoint, number[]>()
    for (const offset of offsets) {
      const batch = this.holding(ref, offset)
      if (batch === undefined) continue
      const others = byBatch.get(batch)
      if (others === undefined) byBatch.set(batch, [offset])
      else others.push(offset)
    }
    return Array.from(byBatch, ([{ group, topic, queueId, startOffset, popTime }, offsets]) => ({
      group,
      topic,
      queueId,
      startOffset,
      popTime,
      offsets
    }))
  }

  /**
   * Changes the time of one message. Resolves to false if it is not in this batch any more. Rejects
   * as `Store.execute`.
   */
  async change(
    ref: PopCheckpointRef,
    offset: number,
    to: { popTime: number; invisibleMs: number } & Partial<Pick<PopChange, 'failures' | 'gateway'>>
  ): Promise<boolean> {
    const { group, topic, queueId, startOffset, popTime } = ref
    const change = {
      group,
      topic,
      queueId,
      startOffset,
      popTime,
      offset,
      newPopTime: to.popTime,
      newInvisibleMs: this.#broker.store.raft.timeMs() + to.invisibleMs - to.popTime,
      failures: to.failures,
      gateway: to.gateway
    }
    this.#pending += 1
    try {
      return (await this.#broker.store.execute({ type: 'popChange', change })).changed
    } finally {
      this.#pending -= 1
    }
  }

  /**
   * Makes batches of their own of all messages but one, each with the time that it has. So the
   * batch's first message, which keeps the batch's name, can be extended without them.
   */
  split(checkpoint: PopCheckpoint, except: number): void {
    const { popTime, dueMs, gateway } = checkpoint
    const invisibleMs = dueMs - this.#broker.store.raft.timeMs()
    // After a failure they are where they were.
    for (const offset of checkpoint.remainingOffsets())
      if (offset !== except)
        this.change(checkpoint, offset, { popTime, invisibleMs, gateway }).catch(() => {})
  }

  /** Proposes the acknowledgements of this turn as one command, some 100 bytes each. */
  async #leave(): Promise<void> {
    const { store, platform } = this.#broker
    this.#pending += 1
    try {
      await endOfTurn(platform.clock)
      const acks = this.#acks
      this.#acks = []
      this.#leaving = null
      const commands = []
      for (let at = 0; at < acks.length; at += ACKS_MAX)
        commands.push(store.execute({ type: 'popAcks', acks: acks.slice(at, at + ACKS_MAX) }))
      await Promise.all(commands)
    } finally {
      this.#pending -= 1
    }
  }
}

/** Returns the position in the log of a message that a pop gave out; null if it is gone. */
export async function placeOf(
  store: Store,
  checkpoint: PopCheckpoint,
  offset: number
): Promise<number | null> {
  const { topic, queueId } = checkpoint
  const unit =
    checkpoint.copyOf(offset) === undefined
      ? await store.lookups.unit(topic, queueId, offset)
      : null
  return checkpoint.copyOf(offset) ?? unit?.physicalOffset ?? null
}
