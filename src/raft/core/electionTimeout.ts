/** A gap of more configured timeouts is an outage: waiting for its end would help no client. */
const OUTAGE_TIMEOUTS = 5
/** Such a gap was a slow election instead, unless all members were silent for this many. */
const SILENCE_TIMEOUTS = 3
/** Number of configured timeouts for which a gap is remembered, besides four times its length. */
const MEMORY_TIMEOUTS = 60
/** A longer gap counts as this multiple of the current timeout, so one stall has little effect. */
const GAP_FACTOR_MAX = 4
/** An interrupted gap adds at most this many configured timeouts. */
const STEP_TIMEOUTS = 3
/**
 * For outages, silences and steps, a timeout counts as at least a second: links do not stall for
 * less because it is short. The calm period has this many seconds.
 */
const CALM_SECONDS = 7

interface Gap {
  readonly ticks: number
  readonly expiryTick: number
}

/**
 * The adaptive election timeout (R-E14). It measures gaps in contact: with the leader or, on the
 * leader, with a majority. A single gap changes nothing. While gaps recur, the timeout is twice the
 * longest recent one; after a calm period it is the configured one, until the next gap.
 * All values are in ticks.
 */
export class ElectionTimeout {
  /** The current timeout; at least the configured one. */
  ticks: number
  readonly #configuredTicks: number
  readonly #calmTicks: number
  #gaps: Gap[] = []
  /**
   * The end of the calm period that began with the last gap's end; null once contact reached it.
   */
  #calmTick: number | null = null
  /** Length of the current gap; null if it is not measured. */
  #gapTicks: number | null = null
  #isInterrupted = false
  /** Time since the last `activity`, and the longest such time in the current gap. */
  #silentTicks = 0
  #silentTicksMax = 0

  constructor(configuredTicks: number, calmTicks: number) {
    this.#calmTicks = calmTicks
    this.#configuredTicks = configuredTicks
    this.ticks = configuredTicks
  }

  /** Extends the current gap, and forgets old ones. */
  tick(count: number, nowTick: number): void {
    if (this.#gapTicks !== null) this.#gapTicks += count
    this.#silentTicks += count
    this.#silentTicksMax = Math.max(this.#silentTicksMax, this.#silentTicks)
    if (this.#gaps.some(({ expiryTick }) => expiryTick <= nowTick)) this.#update(nowTick)
  }

  /** Ends a silence: a message has arrived, or this node has its own reason to ask nobody. */
  activity(): void {
    this.#silentTicks = 0
  }

  /** Records a contact `ticksAgo` ticks ago, which ends the current gap if it is the latest. */
  contact(ticksAgo: number, nowTick: number): void {
    const gapTicks = (this.#gapTicks ?? 0) - ticksAgo
    this.#gapTicks = ticksAgo
    if (this.#calmTick !== null && nowTick - ticksAgo >= this.#calmTick) {
      this.#calmTick = null
      this.ticks = this.#configuredTicks
    }
    if (gapTicks <= 0 && ticksAgo > 0) return
    const configured = this.#configuredTicks
    const unitTicks = Math.max(configured, Math.floor(this.#calmTicks / CALM_SECONDS))
    const ticksMax = this.#isInterrupted
      ? (this.ticks + STEP_TIMEOUTS * unitTicks) / 2
      : GAP_FACTOR_MAX * this.ticks
    this.#isInterrupted = false
    const outageTicks = OUTAGE_TIMEOUTS * unitTicks
    const isOutage = gapTicks > outageTicks && this.#silentTicksMax > SILENCE_TIMEOUTS * unitTicks
    this.#silentTicksMax = 0
    if (2 * gapTicks <= configured || isOutage) return
    this.#calmTick = nowTick + this.#calmTicks
    const ticks = Math.min(gapTicks, Math.ceil(ticksMax), outageTicks)
    const expiryTick = nowTick + MEMORY_TIMEOUTS * configured + 4 * ticks
    this.#gaps.push({ ticks, expiryTick })
    this.#update(nowTick)
  }

  /**
   * Records that a connection or the leader was replaced during the current gap. Its length then
   * follows from the timeout itself, which would double with each failure, so it only adds a step.
   */
  interruptGap(): void {
    this.#isInterrupted = true
  }

  /** Discards the current gap, because a process has exited: no timeout would have bridged it. */
  discardGap(): void {
    this.#gapTicks = null
  }

  #update(nowTick: number): void {
    this.#gaps = this.#gaps.filter(({ expiryTick }) => expiryTick > nowTick)
    const longest = this.#gaps.length < 2 ? 0 : Math.max(...this.#gaps.map(({ ticks }) => ticks))
    if (this.#calmTick !== null) this.ticks = Math.max(this.#configuredTicks, 2 * longest)
  }
}
