import type { Clock, Timer } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import { asError, isRejection } from '../errors.ts'
import type { PreparedMessage } from '../message/outgoing.ts'
import { batchEntryBytes, resultsOfMembers } from './batch.ts'
import type { BatchingOptions } from './producerOptions.ts'
import type { SendResult } from './sendRequest.ts'

interface Waiting {
  readonly message: PreparedMessage
  resolve(result: SendResult): void
  reject(error: Error): void
}

/**
 * Gathers messages of one topic that are sent at the same time. Each caller gets the result of its
 * own message.
 */
export class Batcher {
  readonly #clock: Clock
  readonly #options: Required<BatchingOptions>
  readonly #flush: (messages: readonly PreparedMessage[]) => Promise<SendResult>
  #waiting: Waiting[] = []
  #bytes = 0
  #timer: Timer | null = null
  #scheduled: boolean = false

  constructor(
    clock: Clock,
    options: Required<BatchingOptions>,
    flush: (messages: readonly PreparedMessage[]) => Promise<SendResult>
  ) {
    this.#clock = clock
    this.#options = options
    this.#flush = flush
  }

  add(message: PreparedMessage): Promise<SendResult> {
    const bytes = batchEntryBytes(message)
    if (this.#bytes + bytes > this.#options.bytesMax) this.flush()
    return new Promise((resolve, reject) => {
      this.#waiting.push({ message, resolve, reject })
      this.#bytes += bytes
      if (this.#waiting.length >= this.#options.messagesMax) this.flush()
      else this.#schedule()
    })
  }

  /** Sends the gathered messages now. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#scheduled = false
    const batch = this.#waiting
    if (batch.length === 0) return
    this.#waiting = []
    this.#bytes = 0
    this.#send(batch)
  }

  #send(batch: readonly Waiting[]): void {
    this.#flush(batch.map(waiting => waiting.message)).then(
      result => {
        const results = batch.length === 1 ? [result] : resultsOfMembers(result)
        for (const [at, waiting] of batch.entries()) waiting.resolve(results[at] ?? result)
      },
      (error: unknown) => {
        if (batch.length > 1 && isRejection(error, ResponseCode.MESSAGE_ILLEGAL)) {
          // The broker's `maxMessageSize` applies to the whole batch.
          const half = batch.length >> 1
          this.#send(batch.slice(0, half))
          this.#send(batch.slice(half))
          return
        }
        for (const waiting of batch) waiting.reject(asError(error))
      }
    )
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    const flush = (): void => {
      if (this.#scheduled) this.flush()
    }
    if (this.#options.lingerMs === 0) this.#clock.atTickEnd(flush)
    else this.#timer = this.#clock.after(this.#options.lingerMs, flush)
  }
}
