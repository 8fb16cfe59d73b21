import type { LeaderTerm } from '../../broker/index.ts'
import { type Clock, type Logger, pause } from '../../platform/index.ts'
import { CLUSTER, type Command, type Store } from '../../store/index.ts'
import { type Copies, failureOf } from '../../store/parts.ts'
import type { RemoteBroker } from './remoteBroker.ts'

/** Maximum number of commands in flight. */
const COMMANDS_IN_FLIGHT_MAX = 1_000
/** Maximum number of entries with messages in flight. Each has about 1 MiB. */
const ENTRIES_IN_FLIGHT_MAX = 16
/** Pause while the store applies backpressure, ms. */
const BUSY_MS = 20

/** The shared state of the classes that copy a master's log. */
export interface CopyParts {
  readonly store: Store
  readonly clock: Clock
  readonly logger: Logger
  readonly master: RemoteBroker
  /** All its earlier writes must be applied. */
  readonly term: LeaderTerm
  readonly segmentBytes: number
  /** Start position: at most `copiedTo`, `rewindPosition` and `Tallied.halvesFrom`. */
  readonly position: number
  /** First byte that has not been copied before. */
  readonly copiedTo: number
  /** Whether the log is that of a DLedger member. */
  readonly isLedger: boolean
}

/**
 * Writes a copy into this leader's log. Writes nothing after the leadership has ended or a write
 * was rejected, because every member would halt at a queue with a gap.
 */
export class CopyWriter {
  readonly term: LeaderTerm
  readonly #store: Store
  readonly #clock: Clock
  /** Writes that are not applied yet. */
  #writes: Promise<unknown>[] = []
  #isBroken = false

  constructor({ store, clock, term }: CopyParts) {
    this.#store = store
    this.#clock = clock
    this.term = term
  }

  /** Proposes messages and a command as one entry. Resolves when the store has copied them. */
  async append(copies: Copies, command: Command): Promise<void> {
    while (this.#writes.length >= ENTRIES_IN_FLIGHT_MAX) await this.#writes.shift()
    for (;;) {
      this.#assertLeader()
      const rejection = this.#offer(copies, command)
      if (rejection === null) return
      if (rejection !== 'busy') {
        this.#isBroken = true
        throw rejection === 'diskFull'
          ? new Error('the disk is full')
          : failureOf(rejection, this.#store.raft.leaderId)
      }
      await this.applied()
      await pause(this.#clock, BUSY_MS)
    }
  }

  /** Proposes a command. Await `applied` before messages that depend on it. */
  propose(command: Command): void {
    this.#assertLeader()
    this.#track(this.term.execute(command, CLUSTER))
  }

  /** Proposes commands, and resolves when they and all earlier writes are applied. */
  async execute(commands: Iterable<Command>): Promise<void> {
    for (const command of commands) {
      this.propose(command)
      if (this.#writes.length >= COMMANDS_IN_FLIGHT_MAX) await this.applied()
    }
    await this.applied()
  }

  /** Resolves when everything written is applied. */
  async applied(): Promise<void> {
    const writes = this.#writes
    this.#writes = []
    await Promise.all(writes)
  }

  #offer(copies: Copies, command: Command): ReturnType<LeaderTerm['submitCopies']> {
    let rejection: ReturnType<LeaderTerm['submitCopies']> = null
    const written = new Promise<void>((resolve, reject) => {
      const failed = (reason: string): void => reject(failureOf(reason, this.#store.raft.leaderId))
      const waiter = {
        queueOffset: 0,
        physicalOffset: 0,
        storeTimestamp: 0,
        stored: resolve,
        failed
      }
      rejection = this.term.submitCopies(copies, command, waiter)
    })
    if (rejection === null) this.#track(written)
    return rejection
  }

  #track(written: Promise<unknown>): void {
    // Reported by `applied`, which may run later.
    written.catch(() => {
      this.#isBroken = true
    })
    this.#writes.push(written)
  }

  #assertLeader(): void {
    if (this.#isBroken || !this.term.isActive) throw this.term.notLeader()
  }
}
