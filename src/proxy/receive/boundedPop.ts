import type { PoppedMessage } from '../../client/parts.ts'
import type { Clock, MemoryReservation } from '../../platform/index.ts'
import { CallPool } from '../grpc/callMemory.ts'

/** Size limit of a long poll's messages. Idle consumers must not hold memory for larger ones. */
export const POLL_BYTES_MAX = 64 * 1024
/** Size up to which brokers fill the response to a pop, bytes. */
const BATCH_BYTES_MAX = 1024 * 1024
/** Margin on a needed size, because the next pop may begin with another queue. */
const NEEDED_FACTOR = 9 / 8

export interface PopLimits {
  readonly waitMs: number
  readonly maxBytes: number
  readonly onTooLarge: (neededBytes: number) => void
}

/** Pops no more than the proxy has memory for, so that nothing is leased while a call waits. */
export class BoundedPop {
  readonly #clock: Clock
  readonly #memory: MemoryReservation
  readonly #gone: () => boolean
  /** Size to reserve for the next pop, and whether the broker has named it. */
  #bytes: number
  #isNeeded = false

  /** Starts from `lastBytes`, the client's last response size, so a backlog's batches grow. */
  constructor(clock: Clock, memory: MemoryReservation, lastBytes: number, gone: () => boolean) {
    this.#clock = clock
    this.#memory = memory
    this.#gone = gone
    const bytes = Math.min(4 * lastBytes, BATCH_BYTES_MAX, memory.fairBytes(CallPool.response))
    this.#bytes = bytes > 2 * POLL_BYTES_MAX ? bytes : 0
  }

  /**
   * Waits for messages until `pollEndMs`, and for memory until `endMs`. Both are monotonic times.
   * Rejects like `pop`.
   */
  async run(
    pollEndMs: number,
    endMs: number,
    pop: (limits: PopLimits) => Promise<PoppedMessage[]>
  ): Promise<PoppedMessage[]> {
    const [clock, memory] = [this.#clock, this.#memory]
    const onTooLarge = (bytes: number): void => {
      this.#isNeeded = true
      this.#bytes = Math.ceil(bytes * NEEDED_FACTOR)
    }
    for (;;) {
      let bytes = this.#bytes
      const ms = Math.max(0, Math.round(pollEndMs - clock.monotonicMs()))
      if (!memory.tryResize(bytes, CallPool.response)) {
        // A guessed size is not worth a wait.
        if (!this.#isNeeded) bytes = 0
        else if (!(await memory.wait({ clock, ms: endMs - clock.monotonicMs() })) || this.#gone())
          return []
      }
      this.#bytes = 0
      let messages: PoppedMessage[] = []
      try {
        messages = await pop({
          waitMs: bytes > 0 ? 0 : ms,
          maxBytes: bytes || POLL_BYTES_MAX,
          onTooLarge
        })
      } catch (error) {
        // The pop may have leased this much. Its repetition must have space for all of it.
        this.#bytes = bytes
        throw error
      } finally {
        if (messages.length === 0) memory.release()
      }
      const isOver = this.#bytes === 0 && (bytes === 0 || ms === 0)
      if (messages.length > 0 || isOver || this.#gone()) return messages
    }
  }
}
