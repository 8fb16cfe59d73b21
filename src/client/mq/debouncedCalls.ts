import { abortable } from '../aborting.ts'
import { ClientError } from '../errors.ts'
import type { SendResult } from '../send/sendRequest.ts'

interface Call {
  send(): Promise<SendResult>
  resolve(result: SendResult): void
  reject(error: unknown): void
}

/**
 * Sends the debounced calls of each key in their order, one at a time, so that retries cannot
 * reorder them. Of the calls that have waited meanwhile, only the last is sent.
 */
export class DebouncedCalls {
  /** For each key with a send in flight, the calls that wait for it. */
  readonly #waiting = new Map<string, Call[]>()
  readonly #open = new Set<Promise<SendResult>>()

  /** Resolves like `send`, or with the result of the later call that made it needless. */
  add(key: string, send: Call['send'], signal: AbortSignal | undefined): Promise<SendResult> {
    const waiting = this.#waiting.get(key)
    if (waiting === undefined) {
      const next = (): void => void this.#drain(key)
      this.#waiting.set(key, [])
      const sent = send()
      sent.then(next, next)
      return sent
    }
    const result = new Promise<SendResult>((resolve, reject) =>
      waiting.push({ send, resolve, reject })
    )
    void this.track(result)
    return signal === undefined ? result : abortable(signal, result)
  }

  /** Makes `settled` wait for a result, and returns it. */
  track(result: Promise<SendResult>): Promise<SendResult> {
    const remove = (): void => void this.#open.delete(result)
    this.#open.add(result)
    result.then(remove, remove)
    return result
  }

  /** Resolves when the calls that wait now, and the tracked results, have settled. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#open)
  }

  async #drain(key: string): Promise<void> {
    const waiting = this.#waiting.get(key)!
    while (waiting.length > 0) await sendLast(waiting.splice(0))
    this.#waiting.delete(key)
  }
}

async function sendLast(calls: Call[]): Promise<void> {
  for (let last = calls.pop(); last !== undefined; last = calls.pop())
    try {
      const result = await last.send()
      for (const call of calls.splice(0)) call.resolve({ ...result, isDuplicate: true })
      last.resolve(result)
    } catch (error) {
      last.reject(error)
      // If only this call is at fault, the one before it has the last valid value.
      if (error instanceof ClientError && error.retryable)
        for (const call of calls.splice(0)) call.reject(error)
    }
}
