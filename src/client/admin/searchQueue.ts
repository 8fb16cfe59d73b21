import { pause } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import { Slots } from '../consume/slots.ts'
import { isRejection } from '../errors.ts'

/** Searches in flight at one broker group. It allows 64 for all clients of a user or host. */
export const READS_MAX = 32
/** Changes in flight there, such as cancellations. The more there are, the more share an entry. */
export const CHANGES_MAX = 512
/** How long a search is repeated while other clients use up that limit, and the pause, ms. */
const BUSY_WITHIN_MS = 30_000
const BUSY_PAUSE_MS = 50

/** Queues the requests that search a broker's indexes, so that any number can be made at once. */
export class SearchQueue {
  readonly #instance: Requester
  readonly #inFlightMax: number
  readonly #slots = new Map<string, Slots>()

  constructor(instance: Requester, inFlightMax: number) {
    this.#instance = instance
    this.#inFlightMax = inFlightMax
  }

  run<T>(brokerName: string, request: () => Promise<T>): Promise<T> {
    const slots = this.#slots.get(brokerName) ?? new Slots(this.#inFlightMax)
    this.#slots.set(brokerName, slots)
    return slots.run(() => this.#whileBusy(request))
  }

  async #whileBusy<T>(request: () => Promise<T>): Promise<T> {
    const { clock, random } = this.#instance.platform
    const deadlineMs = clock.monotonicMs() + BUSY_WITHIN_MS
    for (;;) {
      try {
        return await request()
      } catch (error) {
        const isBusy = isRejection(error, ResponseCode.SYSTEM_BUSY)
        if (!isBusy || clock.monotonicMs() >= deadlineMs) throw error
        await pause(clock, BUSY_PAUSE_MS + random.below(BUSY_PAUSE_MS))
      }
    }
  }
}
