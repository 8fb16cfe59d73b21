/** Causes for which a connection is not read, as bits. */
export const PauseCause = {
  /** Its incomplete message waits for memory. */
  input: 1,
  /** Too many messages of the gateway are not stored yet. */
  storage: 2,
  /** Too many of its own messages are not confirmed yet. */
  unconfirmed: 4,
  /** Too many of its packets wait for an earlier one. */
  busy: 8
} as const
export type PauseCause = (typeof PauseCause)[keyof typeof PauseCause]

/** A connection that is read again when all causes of its pause have ended. */
export interface Pausable {
  readonly isPaused: boolean
  pause(cause: PauseCause): void
  resume(cause: PauseCause): void
}
