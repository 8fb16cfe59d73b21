/**
 * Finds damage of the running store's state: by the checksums and names of its files, and by the
 * hash that members compare. A damaged state is never copied, and is discarded once another member
 * leads. The log or a snapshot then rebuilds it.
 */
import { ownVersion, PeriodicTask, pause } from '../../platform/index.ts'
import type { Checkpoints } from '../checkpoint/checkpoint.ts'
import { isRedacted, SECRET_NAMESPACES } from '../checkpoint/redaction.ts'
import type { StoreContext } from '../context.ts'
import { StateDamagedError } from '../database/keyValueStore.ts'
import { RecordKind } from '../database/tablesCodec.ts'
import { TEXT_VALUES, ValueMap } from '../values/valueMap.ts'
import { HASH_NAMESPACE, HASH_ROUND, hashState, type StateHash } from './stateHash.ts'

const CHECK_INTERVAL_MS = 2_000
/** Writes wait during a leadership transfer, so a failed one is not repeated at once. */
const TRANSFER_INTERVAL_MS = 10_000
/** Until then, the tables that a compaction has deleted keep their disk space. */
const COMPACTED_INTERVAL_MS = 10_000
const HASHED_BYTES_PER_MS = 8 * 1024
const COPIED_KEY = Buffer.from(RecordKind.copied)
const SECRETS = SECRET_NAMESPACES.map(name => new ValueMap(name, TEXT_VALUES))

export interface StateIntegrityHost extends StoreContext {
  readonly checkpoints: Checkpoints
  readonly stateRepair: {
    /** Whether the last hash differed. If a rebuild has not helped, another would not either. */
    hasDiffered: boolean
    /** Reopens the store without its state. */
    discard(): void
  }
}

export class StateIntegrity {
  /** Description of the damage; null if none is known. */
  damage: string | null = null
  /** null if this member has no part in the last round that it applied. */
  hash: StateHash | null = null
  readonly #host: StateIntegrityHost
  readonly #task: PeriodicTask
  readonly #compacted: PeriodicTask
  #transferDueMs = 0

  constructor(host: StateIntegrityHost) {
    this.#host = host
    // The next check repeats a failed one, and a failing disk is reported by its writes.
    this.#task = new PeriodicTask(host.clock, () => this.#check().catch(() => {}))
    this.#compacted = new PeriodicTask(host.clock, async () => {
      await host.state.verifyCompacted?.().catch((error: unknown) => {
        if (error instanceof StateDamagedError) this.#damaged(error.message)
      })
    })
    host.tables.valueTable.watch(HASH_NAMESPACE, () => {
      host.machine.afterEntry = () => void this.#roundChanged()
    })
  }

  start(): void {
    this.#task.every(CHECK_INTERVAL_MS)
    if (this.#host.state.verifyCompacted !== undefined) this.#compacted.every(COMPACTED_INTERVAL_MS)
  }

  stop(): Promise<void> {
    this.hash = null
    this.#compacted.cancel()
    return this.#task.stop()
  }

  /** As `KeyValueStore.verify`. It also rejects for known damage, and starts the repair. */
  async verify(onRead: (bytes: number) => Promise<void> = async () => {}): Promise<void> {
    try {
      if (this.damage === null) await this.#host.state.verify?.(onRead)
    } catch (error) {
      if (!(error instanceof StateDamagedError)) throw error
      this.#damaged(error.message)
    }
    if (this.damage !== null) throw new StateDamagedError(this.damage)
  }

  #damaged(reason: string): void {
    if (this.damage !== null) return
    this.damage = reason
    this.#host.logger.error(`LMQ2080: Found damage in the state: ${reason}`)
  }

  async #roundChanged(): Promise<void> {
    const { tables, machine, checkpoints, state, clock, logger } = this.#host
    const round = HASH_ROUND.get(tables, '')
    if (round?.result !== undefined) return this.#evaluate()
    this.hash = null
    if (round?.version !== ownVersion() || machine.isReplaying || !this.#task.isScheduled) return
    // A member that joins a restored group replays the rounds from before the backup. Its copy of
    // the log has the passwords overwritten, so its hash would differ from that of the time.
    if (SECRETS.some(map => [...map.encoded(tables).values()].some(isRedacted))) return
    const pending = { roundId: round.id, hash: null, isCopy: false }
    this.hash = pending
    const throttle = async (bytes: number): Promise<void> => {
      await pause(clock, Math.ceil(bytes / HASHED_BYTES_PER_MS))
      if (this.hash !== pending) throw new Error('the round has ended')
    }
    try {
      const hash = await checkpoints.readAtApplied(async () => {
        try {
          return await hashState(state, throttle)
        } finally {
          await this.verify(throttle)
        }
      })
      const [copied] = await state.getMany([COPIED_KEY])
      if (this.hash !== pending) return
      this.hash = hash === null ? null : { ...pending, hash, isCopy: copied !== undefined }
      this.#evaluate()
    } catch (error) {
      if (this.hash !== pending) return
      this.hash = null
      logger.warn('LMQ2081: Could not compute the hash of the state', { error })
    }
  }

  /** Compares this member's hash with the group's, once both are known. */
  #evaluate(): void {
    const { tables, state, stateRepair } = this.#host
    const { id, result } = HASH_ROUND.get(tables, '') ?? {}
    const own = this.hash
    if (!own?.hash || !result?.agreed || own.roundId !== id) return
    const differs = own.hash !== result.agreed
    if (differs && !stateRepair.hasDiffered) this.#damaged("its hash differs from the majority's")
    stateRepair.hasDiffered = differs
    // If this write is lost, the next agreement repeats it.
    if (own.isCopy && !differs)
      state.write([{ key: COPIED_KEY, value: null }], { sync: false }).catch(() => {})
  }

  async #check(): Promise<void> {
    const { state, checkpoints, clock, logger, stateRepair } = this.#host
    const node = this.#host.node()
    const hasName = await state.hasName?.().catch(() => true)
    // If the log is lost too, the member must stop instead of rebuilding its state.
    await node.log.checkFiles?.()
    if (hasName === false) this.#damaged('its files were deleted, moved or replaced while in use')
    if (checkpoints.failure instanceof StateDamagedError) this.#damaged(checkpoints.failure.message)
    if (this.damage === null || !this.#task.isScheduled) return
    const { role, leaderId, peers } = node.status()
    // The tables in memory may be the group's last state, unless another member leads.
    if (role === 'follower' && leaderId !== null) {
      logger.warn('LMQ2082: Discarding the damaged state; the log or a snapshot rebuilds it')
      this.#task.cancel()
      stateRepair.discard()
    } else if (
      peers.some(peer => peer.voter && peer.active) &&
      clock.monotonicMs() >= this.#transferDueMs
    ) {
      this.#transferDueMs = clock.monotonicMs() + TRANSFER_INTERVAL_MS
      // A preferred leader would soon get its leadership back.
      void node.transferLeadership().then(() => this.#task.run())
    }
  }
}
