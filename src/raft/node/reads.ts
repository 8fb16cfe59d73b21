import type { Clock } from '../../platform/index.ts'
import { NotLeaderError } from '../types.ts'

/** Callers within one tick share a confirmation. Callers beyond this limit are rejected. */
const WAITING_MAX = 10_000

interface Waiter {
  resolve(index: number): void
  reject(error: Error): void
}

interface Round {
  id: number
  /** 0 until confirmed. */
  index: number
  waiters: Waiter[]
}

/**
 * ReadIndex: all reads of an event loop tick share one round, and resolve once its index is
 * applied.
 */
export class Reads {
  readonly #clock: Clock
  readonly #request: (id: number) => void
  #nextId = 1
  readonly #collecting: Waiter[] = []
  readonly #rounds = new Map<number, Round>()
  #waiting = 0

  constructor(clock: Clock, request: (id: number) => void) {
    this.#clock = clock
    this.#request = request
  }

  readIndex(): Promise<number> {
    if (this.#waiting >= WAITING_MAX) {
      return Promise.reject(new Error(`${WAITING_MAX} reads are already pending`))
    }
    this.#waiting += 1
    return new Promise((resolve, reject) => {
      if (this.#collecting.push({ resolve, reject }) === 1) this.#clock.atTickEnd(this.#onTickEnd)
    })
  }

  readonly #onTickEnd = (): void => {
    const waiters = this.#collecting.splice(0)
    if (waiters.length === 0) return
    const id = this.#nextId++
    this.#rounds.set(id, { id, index: 0, waiters })
    this.#request(id)
  }

  /** A majority confirmed the read: once `index` is applied here, the state is recent enough. */
  confirmed(id: number, index: number, appliedIndex: number): void {
    const round = this.#rounds.get(id)
    if (round === undefined) return
    round.index = index
    if (appliedIndex >= index) this.#respond(round)
  }

  failed(id: number, reason: 'notLeader' | 'busy', leaderId: string | null): void {
    const round = this.#rounds.get(id)
    if (round === undefined) return
    this.#rounds.delete(id)
    this.#waiting -= round.waiters.length
    const error =
      reason === 'notLeader'
        ? new NotLeaderError(leaderId)
        : new Error('too many reads are waiting')
    for (const waiter of round.waiters) waiter.reject(error)
  }

  applied(appliedIndex: number): void {
    if (this.#rounds.size === 0) return
    for (const round of this.#rounds.values()) {
      if (round.index > 0 && round.index <= appliedIndex) this.#respond(round)
    }
  }

  /** Fails all reads, confirmed or not, when leadership ends. */
  failAll(leaderId: string | null): void {
    for (const id of [...this.#rounds.keys()]) this.failed(id, 'notLeader', leaderId)
    const waiters = this.#collecting.splice(0)
    this.#waiting -= waiters.length
    for (const waiter of waiters) waiter.reject(new NotLeaderError(leaderId))
  }

  #respond(round: Round): void {
    this.#rounds.delete(round.id)
    this.#waiting -= round.waiters.length
    for (const waiter of round.waiters) waiter.resolve(round.index)
  }
}
