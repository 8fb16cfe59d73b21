import type { SharedBytes } from '../../gateway/index.ts'
import type { MqttMessage } from '../packets/message.ts'
import { MESSAGE_BYTES } from './pulled.ts'

/** Memory of each reference to a message, bytes. */
const REFERENCE_BYTES = 128
/** Memory of a message's position in the backlog or in flight, bytes. */
const POSITION_BYTES = 128

/** Counts the messages that wait in memory for one connection, rather than as positions. */
export class BacklogCache {
  readonly #shared: SharedBytes
  readonly #messages = new Set<MqttMessage>()
  #bytes = 0
  #positionBytes = 0
  #isClosed: boolean = false

  constructor(shared: SharedBytes) {
    this.#shared = shared
  }

  /** Counts a message until `delete`. Returns false if there is no memory for it. */
  add(message: MqttMessage): boolean {
    if (this.#messages.has(message)) return true
    const bytes = bytesOf(message)
    const neededBytes = this.#shared.has(message) ? 0 : this.#bytes + bytes
    if (this.#isClosed || neededBytes >= this.#shared.cacheFreeBytes) return false
    this.#messages.add(message)
    this.#bytes += bytes
    this.#shared.share.forceAcquire(REFERENCE_BYTES)
    this.#shared.retain(message, bytes)
    return true
  }

  delete(message: MqttMessage): void {
    if (!this.#messages.delete(message)) return
    this.#bytes -= bytesOf(message)
    this.#shared.share.release(REFERENCE_BYTES)
    this.#shared.release(message, bytesOf(message))
  }

  /** Whether the connection may have more positions. They leave a quarter of the share free. */
  get admitsPositions(): boolean {
    const { share } = this.#shared
    return share.admits(this.#positionBytes + share.limitBytes / 4)
  }

  /** Sets the number of positions that count against the share. */
  setPositions(count: number): void {
    if (this.#isClosed) return
    this.#shared.share.release(this.#positionBytes)
    this.#positionBytes = count * POSITION_BYTES
    this.#shared.share.forceAcquire(this.#positionBytes)
  }

  close(): void {
    this.setPositions(0)
    this.#isClosed = true
    for (const message of this.#messages) this.delete(message)
  }
}

function bytesOf(message: MqttMessage): number {
  return MESSAGE_BYTES + (message.storeSizeBytes ?? message.payload.length)
}
