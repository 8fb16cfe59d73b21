import { pause } from '../../../platform/index.ts'
import { epochProblem, type Replicas, readEpochs, readReplicatedEnd } from '../controller.ts'
import type { RemoteBroker } from '../remoteBroker.ts'
import { HaLink, type HaLinkOptions } from './haLink.ts'
import { type LogLink, START_OVER } from './logLink.ts'

/** Poll interval while the slaves lack what the master has sent, ms. */
const POLL_MS = 20
/** Time for which the controller's confirmation of a reduced in-sync set is used, ms. */
const CONFIRMED_MS = 1_000
const NOTHING = Buffer.alloc(0)

export interface ReplicaLinkOptions extends Omit<HaLinkOptions, 'isLearner'> {
  readonly broker: RemoteBroker
  /** End of the copy, and the master's epoch when it was made; 0 if nothing is copied. */
  readonly copied: { readonly position: number; readonly term: number }
  /** Number of the master's slaves, in sync or not. */
  readonly slaves: number
  /** Asks the controller. */
  replicas(): Promise<Replicas>
  /** Whether a cutover has made the master a slave in name. */
  isFenced(): boolean
}

/**
 * Replicates the log of a master in controller mode. The controller may elect any in-sync slave,
 * and the log then continues where that one's ends. The copy cannot be truncated, so the link
 * returns only what all in-sync slaves have. Its `term` is the master's epoch.
 */
export class ReplicaLink implements LogLink {
  readonly start: number
  readonly term: number
  readonly #link: HaLink
  readonly #options: ReplicaLinkOptions
  #confirmed = { slaves: -1, untilMs: 0 }
  /** Bytes that have arrived, from `#position` on. */
  #held: Buffer = NOTHING
  #position: number
  #replicatedEnd = 0

  private constructor(o: ReplicaLinkOptions, term: number) {
    this.#link = new HaLink({ ...o, isLearner: true })
    this.#options = o
    this.start = o.position
    this.#position = o.position
    this.term = term
  }

  /** Rejects if the master's log does not continue the copy. */
  static async open(o: ReplicaLinkOptions): Promise<ReplicaLink> {
    const { position, term } = o.copied
    const epochs = await readEpochs(o.broker)
    const problem = epochProblem(epochs, o.position)
    if (problem !== null) throw new Error(problem)
    const next = epochs.find(({ epoch }) => epoch > term)
    if (term > 0 && next !== undefined && next.startOffset < position)
      throw new Error(`an election has lost messages that were copied: ${START_OVER}`)
    const last = epochs.at(-1)?.epoch ?? 0
    if (last < term) throw new Error(`it is a deposed master, of epoch ${last} instead of ${term}`)
    return new ReplicaLink(o, last)
  }

  async read(bytesMax?: number): Promise<Buffer> {
    if (this.#held.length === 0) this.#held = await this.#link.read(bytesMax)
    if (this.#held.length === 0) return NOTHING
    const heldEnd = this.#position + this.#held.length
    if (heldEnd > this.#replicatedEnd && !this.#options.isFenced())
      await this.#poll().catch((error: unknown) => {
        if (!this.#options.isFenced()) throw error
      })
    // A fenced master no longer reports its slaves, and the cutover needs its whole log.
    if (this.#options.isFenced()) this.#replicatedEnd = heldEnd
    const bytes = this.#held.subarray(0, Math.max(0, this.#replicatedEnd - this.#position))
    this.#held = this.#held.subarray(bytes.length)
    this.#position += bytes.length
    if (bytes.length === 0) await pause(this.#options.clock, POLL_MS)
    return bytes
  }

  /**
   * Whether the controller has accepted the master's in-sync set. A master of 5.5.0 removes a slave
   * from it as soon as its connection closes, even if that slave has been elected.
   */
  async #isConfirmed(slaves: number): Promise<boolean> {
    if (slaves >= this.#options.slaves) return true
    const nowMs = this.#options.clock.monotonicMs()
    if (slaves === this.#confirmed.slaves && nowMs < this.#confirmed.untilMs) return true
    const { epoch, inSync } = await this.#options.replicas()
    if (epoch !== this.term) throw new Error('the controller has held an election')
    if (inSync > slaves + 1) return false
    this.#confirmed = { slaves, untilMs: nowMs + CONFIRMED_MS }
    return true
  }

  async #poll(): Promise<void> {
    const end = await readReplicatedEnd(this.#options.broker, slaves => this.#isConfirmed(slaves))
    // If it was a slave in between, it may have truncated the bytes that are held here.
    const epoch = (await readEpochs(this.#options.broker)).at(-1)?.epoch ?? 0
    if (epoch !== this.term) throw new Error('the controller has held an election')
    // An in-sync slave that is not connected can still be elected.
    this.#replicatedEnd = end ?? this.#replicatedEnd
  }

  /** Counts only those that are known to be replicated. */
  get waitingBytes(): number {
    const arrived = this.#held.length + this.#link.waitingBytes
    return Math.max(0, Math.min(arrived, this.#replicatedEnd - this.#position))
  }

  wake(): void {
    this.#link.wake()
  }

  report(position: number): void {
    this.#link.report(position)
  }

  endsAt(): Promise<boolean> {
    return Promise.resolve(this.#held.length === 0)
  }

  close(): void {
    this.#held = NOTHING
    this.#link.close()
  }
}
