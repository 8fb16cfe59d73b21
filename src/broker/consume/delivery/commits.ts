import { StoreError } from '../../../store/index.ts'

/** Maximum bytes of messages that wait for a commit before they are delivered. */
const PENDING_BYTES_MAX = 67_108_864

/** Tracks pops that wait for their commit. */
export class PopCommits {
  #pendingBytes = 0

  get isFull(): boolean {
    return this.#pendingBytes >= PENDING_BYTES_MAX
  }

  /** Waits for the commit of each queue's command, and omits queues whose command did not apply. */
  async wait<Queue extends { readonly done: Promise<boolean> }>(taken: {
    readonly bytes: number
    readonly queues: readonly Queue[]
  }): Promise<Queue[]> {
    this.#pendingBytes += taken.bytes
    try {
      const done = await Promise.all(taken.queues.map(queue => queue.done))
      return taken.queues.filter((_, i) => done[i])
    } catch (error) {
      if (error instanceof StoreError)
        throw new Error(`the pop was not committed in time, try again: ${error.message}`, {
          cause: error
        })
      throw error
    } finally {
      this.#pendingBytes -= taken.bytes
    }
  }
}
