import type { MigrationStep, StepStatus, VerifyReport } from '../../protocol/index.ts'

export const FORCE_HINT = '. If that is intended, pass -f to mqadmin migrate'

/** A step that the leader runs in the background, and whose state commands poll. */
export class StepRun {
  status: StepStatus
  #isCancelled = false

  constructor(step: MigrationStep, id: string) {
    const text = `the ${step} has started`
    this.status = { id, step, state: 'running', text, done: 0, total: 0, verification: null }
  }

  /** Reports what the step is doing. Throws if the leadership has ended. */
  readonly progress = (text: string, done = 0, total = 0): void => {
    if (this.#isCancelled) throw new Error('this broker no longer leads its group')
    this.status = { ...this.status, text, done, total }
  }

  /** Keeps a verification for the caller. Throws if it has found a difference. */
  assertEqual(verification: VerifyReport): void {
    this.status = { ...this.status, verification }
    const { differenceCount: count, differences } = verification
    if (count === 0) return
    const { kind, subject, text } = differences[0]!
    const more = count > 1 ? `, and ${count - 1} more differences` : ''
    const hint = differences.every(each => each.kind === 'access') ? FORCE_HINT : ''
    throw new Error(`the copy differs: ${kind} ${subject}: ${text}${more}${hint}`)
  }

  end(state: 'done' | 'failed', text: string): void {
    this.status = { ...this.status, state, text }
  }

  cancel(): void {
    this.#isCancelled = true
  }
}
