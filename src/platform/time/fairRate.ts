import { Rate } from './rate.ts'

/** The part of the rate that is divided equally among the flows. The rest goes to who is first. */
const RESERVED = 0.5
/** An amount is small up to this part of a second's allowance. */
const SMALL = 0.25
/** Debt up to which a flow may go ahead of the others, by the size of its amounts, ms. */
const AHEAD_MS = { small: 120_000, large: 2_000 }
/** A flow without debt counts as active for this long, ms. */
const ACTIVE_MS = 1_000
/** Further flows have no share of their own. */
const FLOWS_MAX = 1_000

interface Flow {
  /** Monotonic time at which its share has paid for what it has used, ms. */
  untilMs: number
  lastAmount: number
}

/**
 * A rate that named flows share. A flow within its share need not wait for the debt of the others.
 * Its use adds to that debt, so the rate holds for their sum. Flows cost nothing without debt.
 */
export class FairRate extends Rate {
  #perSecond = Number.POSITIVE_INFINITY
  readonly #flows = new Map<string, Flow>()
  /** Limits what goes ahead, because any number of flows can be new. */
  readonly #ahead = new Rate()
  #sweptMs = 0

  override limit(perSecond: number): void {
    super.limit(perSecond)
    this.#ahead.limit(perSecond * RESERVED)
    this.#perSecond = perSecond
  }

  /** Returns the time until the flow may continue, ms. `amount` defaults to its last one. */
  waitMs(name: string, nowMs: number, amount?: number): number {
    const debtMs = this.debtMs(nowMs)
    if (debtMs === 0) return 0
    const flow = this.#flows.get(name)
    if (flow === undefined && this.#flows.size >= FLOWS_MAX) return debtMs
    const isSmall = (amount ?? flow?.lastAmount ?? 0) <= this.#smallAmount
    const beyondMs = debtMs - (isSmall ? AHEAD_MS.small : AHEAD_MS.large)
    const ownMs = (flow?.untilMs ?? nowMs) - nowMs
    return Math.min(debtMs, Math.max(ownMs, beyondMs, this.#ahead.debtMs(nowMs)))
  }

  /** Counts an amount for a flow. */
  useFor(name: string, amount: number, nowMs: number): void {
    const beforeMs = this.debtMs(nowMs)
    this.use(amount, nowMs)
    const debtMs = this.debtMs(nowMs)
    if (debtMs === 0 || amount === 0) return
    if (beforeMs === 0) this.#flows.clear()
    else if (nowMs - this.#sweptMs >= ACTIVE_MS) this.#sweep(nowMs)
    const flow = this.#flows.get(name) ?? { untilMs: nowMs, lastAmount: 0 }
    if (this.#flows.size < FLOWS_MAX) this.#flows.set(name, flow)
    const ownMs = Math.max(0, flow.untilMs - nowMs)
    if (ownMs < beforeMs) this.#ahead.use(Math.min(amount, this.#smallAmount), nowMs)
    const costMs = (amount * 1_000 * this.#flows.size) / (this.#perSecond * RESERVED)
    // A flow that was busy for hours has its share again as soon as it pauses.
    flow.untilMs = nowMs + Math.min(ownMs, debtMs) + costMs
    flow.lastAmount = amount
  }

  get #smallAmount(): number {
    return Math.max(1, this.#perSecond * SMALL)
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    for (const [name, { untilMs }] of this.#flows)
      if (untilMs + ACTIVE_MS < nowMs) this.#flows.delete(name)
  }
}
