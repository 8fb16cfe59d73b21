/** The remedy if the copy and the log do not match. */
export const START_OVER = 'start all members of this group with empty directories'

/** The log of a RocketMQ master as a stream of bytes, in the form in which the master stores it. */
export interface LogLink {
  /** Log position of the first byte that `read` returns. */
  readonly start: number
  /**
   * Resolves to the next bytes of the log, or periodically to an empty buffer while it is idle.
   * They are valid until the next call. Rejects if the connection is lost. Only one call may be
   * pending.
   */
  read(bytesMax?: number): Promise<Buffer>
  /** Number of bytes that have arrived and were not read yet. */
  readonly waitingBytes: number
  /** Makes the pending or next `read` resolve, even without bytes. */
  wake(): void
  /** Reports to the master that everything before `position` is stored here. */
  report(position: number): void
  /** Highest DLedger term or controller epoch of the bytes so far; 0 for a log without either. */
  readonly term: number
  /** Whether the log ends at `position`, with no uncommitted entries after it. */
  endsAt(position: number): Promise<boolean>
  close(): void
}
