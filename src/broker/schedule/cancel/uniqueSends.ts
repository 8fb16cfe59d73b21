import { AuthError, mayUseMessage, type Sender } from '../../../access/index.ts'
import { ResponseCode, response, SystemTopic } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Handlers } from '../../core/handler.ts'
import { markerName, markerRecord } from '../../produce/jobs/markers.ts'
import type { JobSends, StoreUnique } from '../../produce/jobs/sendJob.ts'
import type { StoredSend } from '../../produce/send/index.ts'
import type { ScheduleContext } from '../context.ts'
import type { TimerService } from '../timer/index.ts'
import type { CancelMarks } from './cancelMarks.ts'
import { type Copy, findCopies, isAwaitingDelivery, type Selection, timerOf } from './copies.ts'

/** SEND_UNIQUE: sends that depend on whether the last message with their key still waits. */
export class UniqueSends {
  readonly #broker: ScheduleContext
  readonly #jobs: JobSends
  readonly #timers: TimerService
  readonly #marks: CancelMarks

  constructor(broker: ScheduleContext, jobs: JobSends, timers: TimerService, marks: CancelMarks) {
    this.#broker = broker
    this.#jobs = jobs
    this.#timers = timers
    this.#marks = marks
  }

  readonly handler: Handlers<ScheduleContext> = {
    SEND_UNIQUE: async (request, caller) => {
      const { mode } = request.header
      if (mode === 'UNIQUE')
        return await this.#jobs.sendUnique(
          request,
          caller,
          'uniqueWhileWaiting',
          async (last, store) => {
            if (!(await this.#isWaiting(selectionOf(last)))) await store(null)
          }
        )
      if (mode !== 'DEBOUNCE')
        return response(ResponseCode.INVALID_PARAMETER, 'mode must be UNIQUE or DEBOUNCE')
      const sender = clientOf(request, caller)
      try {
        return await this.#jobs.sendUnique(request, caller, 'deduplication', (last, store) =>
          this.#replace(selectionOf(last), sender, store)
        )
      } catch (error) {
        if (!(error instanceof AuthError)) throw error
        return this.#broker.gate.reject(sender, error.message)
      }
    }
  }

  /** Resolves to false if in doubt: a needless run is harmless, and a dropped one is not. */
  async #isWaiting(selection: Selection): Promise<boolean> {
    // In the order in which a message moves, so that it cannot slip through.
    for (const where of [SystemTopic.SCHEDULE, SystemTopic.TIMER])
      if ((await this.#delayed(where, selection)) !== null) return true
    const queued = (await findCopies(this.#broker.store, selection.topic, selection)).at(-1)
    return queued !== undefined && (await this.#marks.isWaiting(queued))
  }

  /** Stores the new message, and cancels the last one in the same entry unless it was delivered. */
  async #replace(selection: Selection, sender: Sender, store: StoreUnique): Promise<void> {
    const { gate, storeHost } = this.#broker
    for (;;) {
      const { moves } = this.#timers
      const copy = await this.#delayed(SystemTopic.TIMER, selection)
      if (copy === null && moves === this.#timers.moves) return await store(null)
      if (copy === null) continue
      if (!mayUseMessage(gate, sender, 'change', copy.topic, copy.stored.properties))
        throw new AuthError(
          `the waiting message with this key in ${copy.topic} belongs to another account`
        )
      const replaced = {
        marker: markerRecord(markerName('cancelled', copy.topic, copy.messageId), storeHost),
        commands: [{ type: 'timersDone', timers: [timerOf(copy)] } as const]
      }
      const replace = async (): Promise<void> =>
        await store((await isAwaitingDelivery(this.#broker.store, copy)) ? replaced : null)
      if (await this.#timers.replace(replace, moves)) return
    }
  }

  /** Resolves to the copy that waits for its first delivery in the topic `where`, or null. */
  async #delayed(where: string, selection: Selection): Promise<Copy | null> {
    const { store } = this.#broker
    for (const copy of await findCopies(store, where, selection))
      if (copy.group === '' && (await isAwaitingDelivery(store, copy))) return copy
    return null
  }
}

function selectionOf({ topic, key }: StoredSend): Selection {
  return { topic, key, isId: true }
}
