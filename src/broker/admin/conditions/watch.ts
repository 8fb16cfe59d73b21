import { LogThrottle, PeriodicTask, reasonOf } from '../../../platform/index.ts'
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
  readonly #poll: PeriodicTask
  readonly #throttle: LogThrottle
  #active: readonly Condition[] = []

  constructor(broker: ClusterContext) {
    this.#broker = broker
    this.#poll = new PeriodicTask(broker.platform.clock, () => this.#look())
    this.#throttle = new LogThrottle(broker.platform.clock, REPEAT_MS)
  }

  start(): void {
    this.#poll.every(PERIOD_MS)
  }

  stop(): void {
    this.#poll.cancel()
  }

  async #look(): Promise<void> {
    const { logger } = this.#broker
    let found: Finding[]
    try {
      found = await findings(this.#broker)
    } catch (error) {
      logger.warn('The state of the broker could not be judged; trying again', {
        reason: reasonOf(error)
      })
      return
    }
    if (!this.#poll.isScheduled) return
    for (const { condition, details } of found) {
      if (!this.#throttle.isDue(condition.name)) continue
      const fields = { condition: condition.name, ...(details === '' ? {} : { details }) }
      if (condition.severity === 'critical') logger.error(condition.says, fields)
      else logger.warn(condition.says, fields)
    }
    for (const condition of this.#active) {
      if (found.some(finding => finding.condition === condition)) continue
      this.#throttle.reset(condition.name)
      logger.info(`No longer: ${condition.says}`, { condition: condition.name })
    }
    this.#active = found.map(({ condition }) => condition)
  }
}
