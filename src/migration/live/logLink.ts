/** Remedy if the copy and the log do not fit together. */
export const START_ANEW = 'start all members of this group with empty directories'

/** The log of a RocketMQ master as a stream of bytes, in the form in which the master stores it. */
export interface LogLink {
  /** Place in the log of the first byte that `read` returns. */
  readonly start: number
  /**
   * Resolves to the next bytes of the log; to none now and then while there are none. Rejects if
   * the connection is lost. One call at a time.
   */
  read(): Promise<Buffer>
  /** Tells the master that everything before `position` is stored here. */
  report(position: number): void
  /** Highest term of DLedger in which the bytes were written; 0 for a log without terms. */
  readonly term: number
  /** Whether the log ends at `position`: nothing waits there to be committed. */
  endsAt(position: number): Promise<boolean>
  close(): void
}
