/** Memory into which a connection receives data, provided by the receiver. */
export interface ReceiveBuffer {
  /** Returns space for the next data, not empty. Called again after each `received`. */
  nextSpace(): Buffer
  /** Reports that `bytes` were written to the beginning of the last `nextSpace`. */
  received(bytes: number): void
}

/** Copies `chunk` into a receive buffer, in several parts if its space is smaller. */
export function fill(receiveBuffer: ReceiveBuffer, chunk: Uint8Array): void {
  for (let at = 0; at < chunk.length; ) {
    const space = receiveBuffer.nextSpace()
    const bytes = Math.min(space.length, chunk.length - at)
    space.set(chunk.subarray(at, at + bytes))
    at += bytes
    receiveBuffer.received(bytes)
  }
}
