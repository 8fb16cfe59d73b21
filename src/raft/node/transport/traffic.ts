/** Counts the bytes of a connection: in total, and in the last whole second. */
export class Traffic {
  sentBytes = 0
  receivedBytes = 0
  sentInSecond = 0
  receivedInSecond = 0
  /** Whether a read ended inside a frame. The node resets it with each tick (R-E15). */
  hasPartialFrame = false
  #sentBefore = 0
  #receivedBefore = 0

  /** Must be called once a second, with each ping. */
  secondPassed(): void {
    this.sentInSecond = this.sentBytes - this.#sentBefore
    this.receivedInSecond = this.receivedBytes - this.#receivedBefore
    this.#sentBefore = this.sentBytes
    this.#receivedBefore = this.receivedBytes
  }
}
