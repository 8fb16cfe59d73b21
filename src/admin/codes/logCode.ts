/** Describes one kind of WARN or ERROR line. Its code never changes and is never reused. */
export interface LogCode {
  readonly level: 'warn' | 'error'
  /** Describes the event. The wording of the log line itself may change between releases. */
  readonly summary: string
  /** Recommended action for the operator. */
  readonly remedy: string
}

/** Log codes by their name, such as `LMQ2041`. */
export type LogCodes = Readonly<Record<`LMQ${number}`, LogCode>>
