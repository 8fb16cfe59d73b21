import { endOfTick, settlesWithin, type Timer } from '../../platform/index.ts'
import type { FieldsOf, RequestCode } from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'

/** Interval of reports, ms. The leader frees the slots of a member that is silent for 10 s. */
const REPORT_MS = 2_000
/** How long `close` waits for the leader, ms. */
const LEAVE_WITHIN_MS = 1_000

/** Sends TAKE_SLOTS. Resolves to the granted slots, 0 after a failure. Never rejects. */
export type SlotFields = Omit<FieldsOf<typeof RequestCode.TAKE_SLOTS>, 'consumerGroup'>
type Request = (fields: SlotFields) => Promise<number>

/**
 * The client side of `globalConcurrency`. Each request states how many slots this member holds, so
 * the next one corrects a lost response, and informs a new leader.
 */
export class GroupSlots {
  readonly #instance: ClientInstance
  readonly #request: Request
  readonly #common: Pick<SlotFields, 'clientId' | 'limit'>
  /** Slots of this member, including the spare ones. */
  #held = 0
  #spare = 0
  /** The leader's count, as far as this member knows it. */
  #reported = 0
  #sequence = 0
  /** The slot request in flight. */
  #pending: { sequence: number; waits: boolean; done: Promise<unknown> } | null = null
  #timer: Timer | null = null
  #isFlushDue = false
  #isClosed = false

  constructor(instance: ClientInstance, limit: number, request: Request) {
    this.#instance = instance
    this.#request = request
    // A process that restarts with the same client id is another member.
    const clientId = `${instance.clientId} ${instance.platform.random.bytes(6).toString('hex')}`
    this.#common = { clientId, limit }
  }

  /**
   * Resolves to up to `desired` slots; with `waits`, it long-polls for the first. Pass each of
   * them to `returnUnused` or `release`. Never rejects.
   */
  async acquire(desired: number, waits: boolean): Promise<number> {
    while (this.#spare === 0 && this.#pending !== null) {
      if (!waits && this.#pending.waits) return 0
      await this.#pending.done
    }
    const spare = Math.min(desired, this.#spare)
    this.#spare -= spare
    if (spare > 0 || this.#isClosed) return spare
    this.#timer ??= this.#instance.platform.clock.every(REPORT_MS, () => void this.#send({}))
    const done = this.#send({ count: desired, waits }).then(slots => {
      this.#held += slots
      this.#reported += slots
      this.#pending = null
      return slots
    })
    this.#pending = { sequence: this.#sequence, waits, done }
    return await done
  }

  /** Keeps unused slots for an `acquire` in this event loop tick. */
  returnUnused(slots: number): void {
    this.#spare += slots
    if (slots > 0) void this.#flush()
  }

  /** Returns a used slot to the leader, so that a busy member cannot starve the others. */
  release(): void {
    this.#held -= 1
    void this.#flush()
  }

  /** Leaves the group. The slots of handlers that still run expire instead. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#timer === null) return
    this.#timer.cancel()
    this.#held -= this.#spare
    this.#spare = 0
    const left = this.#send({ leaves: this.#held === 0 })
    await settlesWithin(this.#instance.platform.clock, LEAVE_WITHIN_MS, left)
  }

  async #flush(): Promise<void> {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    await endOfTick(this.#instance.platform.clock)
    this.#isFlushDue = false
    this.#held -= this.#spare
    this.#spare = 0
    if (this.#held !== this.#reported && !this.#isClosed) await this.#send({})
  }

  #send(fields: { count?: number; waits?: boolean; leaves?: boolean }): Promise<number> {
    this.#reported = this.#held
    const state = { held: this.#held, sequence: ++this.#sequence, pending: this.#pending?.sequence }
    return this.#request({ ...this.#common, ...state, count: 0, ...fields })
  }
}
