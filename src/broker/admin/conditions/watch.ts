import { reasonOf, type Timer } from '../../../platform/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import { type Condition, conditions } from './list.ts'

const PERIOD_MS = 10_000
/** Time after which the log repeats what still holds. */
const REPEAT_MS = 3_600_000

/** A condition that holds now. */
export interface Finding {
  readonly condition: Condition
  readonly details: string
}

/** Returns the conditions that hold for this broker now. */
export async function findings(broker: ClusterContext): Promise<Finding[]> {
  const found: Finding[] = []
  for (const condition of conditions) {
    const details = await condition.find(broker)
    if (details !== null) found.push({ condition, details })
  }
  return found
}

/** Writes to the log when a condition begins to hold, when it ends, and each hour in between. */
export class ConditionLog {
  readonly #broker: ClusterContext
  /** Monotonic time of the last line about each condition that holds, ms. */
  readonly #said = new Map<Condition, number>()
  #timer: Timer | null = null
  #isBusy: boolean = false

  constructor(broker: ClusterContext) {
    this.#broker = broker
  }

  start(): void {
    const { clock } = this.#broker.platform
    this.#timer = clock.every(PERIOD_MS, () => {
      if (this.#isBusy) return
      this.#isBusy = true
      void this.#look().finally(() => {
        this.#isBusy = false
      })
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  async #look(): Promise<void> {
    const { logger, platform } = this.#broker
    let found: Finding[]
    try {
      found = await findings(this.#broker)
    } catch (error) {
      logger.warn('The state of the broker could not be judged; trying again', {
        reason: reasonOf(error)
      })
      return
    }
    if (this.#timer === null) return
    const nowMs = platform.clock.monotonicMs()
    for (const { condition, details } of found) {
      if (nowMs - (this.#said.get(condition) ?? Number.NEGATIVE_INFINITY) < REPEAT_MS) continue
      this.#said.set(condition, nowMs)
      const fields = { condition: condition.name, ...(details === '' ? {} : { details }) }
      if (condition.severity === 'critical') logger.error(condition.says, fields)
      else logger.warn(condition.says, fields)
    }
    for (const condition of this.#said.keys()) {
      if (found.some(finding => finding.condition === condition)) continue
      this.#said.delete(condition)
      logger.info(`No longer: ${condition.says}`, { condition: condition.name })
    }
  }
}
