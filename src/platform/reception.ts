/** Memory into which a connection receives data, provided by the receiver. */
export interface Reception {
  /** Returns space for the next data, not empty. Called again after each `received`. */
  room(): Buffer
  /** Reports that `bytes` were written to the beginning of the last `nextSpace`. */
  received(bytes: number): void
}

/** Copies `chunk` into a receive buffer, in several parts if its space is smaller. */
export function fill(reception: Reception, chunk: Uint8Array): void {
  for (let at = 0; at < chunk.length; ) {
    const room = reception.room()
    const bytes = Math.min(room.length, chunk.length - at)
    room.set(chunk.subarray(at, at + bytes))
    at += bytes
    reception.received(bytes)
  }
}
