import { LogThrottle, PeriodicTask, reasonOf } from '../../../platform/index.ts'
import type { MemberContext } from '../context.ts'
import { type Condition, conditions } from './list.ts'

const PERIOD_MS = 10_000
/** Interval at which active conditions are logged again. */
const REPEAT_MS = 3_600_000

/** An active condition. */
export interface Finding {
  readonly condition: Condition
  readonly details: string
}

/** Returns the conditions that are active on this broker. */
export async function findings(broker: MemberContext): Promise<Finding[]> {
  const found: Finding[] = []
  for (const condition of conditions) {
    const details = await condition.find(broker)
    if (details !== null) found.push({ condition, details })
  }
  return found
}

/** Logs a condition when it becomes active, every hour while it is, and when it clears. */
export class ConditionLog {
  readonly #broker: MemberContext
  readonly #poll: PeriodicTask
  readonly #throttle: LogThrottle
  #active: readonly Condition[] = []

  constructor(broker: MemberContext) {
    this.#broker = broker
    this.#poll = new PeriodicTask(broker.platform.clock, () => this.#check())
    this.#throttle = new LogThrottle(broker.platform.clock, REPEAT_MS)
  }

  start(): void {
    this.#poll.every(PERIOD_MS)
  }

  stop(): void {
    this.#poll.cancel()
  }

  async #check(): Promise<void> {
    const { logger } = this.#broker
    let found: Finding[]
    try {
      found = await findings(this.#broker)
    } catch (error) {
      logger.warn('LMQ3003: Failed to evaluate the health conditions; retrying', {
        reason: reasonOf(error)
      })
      return
    }
    if (!this.#poll.isScheduled) return
    for (const { condition, details } of found) {
      if (!this.#throttle.isDue(condition.name)) continue
      const fields = { condition: condition.name, ...(details === '' ? {} : { details }) }
      const line = `${condition.code}: ${condition.says}`
      if (condition.severity === 'critical') logger.error(line, fields)
      else logger.warn(line, fields)
    }
    for (const condition of this.#active) {
      if (found.some(finding => finding.condition === condition)) continue
      this.#throttle.reset(condition.name)
      logger.info(`Condition ${condition.code} cleared: ${condition.says}`, {
        condition: condition.name
      })
    }
    this.#active = found.map(({ condition }) => condition)
  }
}
