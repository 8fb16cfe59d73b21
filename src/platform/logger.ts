/** Writes one event per call: `message` is a sentence, `fields` its structured data. */
export interface Logger {
  /** Details for debugging. */
  debug(message: string, fields?: LogFields): void
  /** Normal events. */
  info(message: string, fields?: LogFields): void
  /** A problem that the program recovers from. */
  warn(message: string, fields?: LogFields): void
  /** A problem that remains. */
  error(message: string, fields?: LogFields): void
}

export type LogFields = Readonly<Record<string, unknown>>

/** Discards everything; for tests and tools. */
export const silentLogger: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {}
}
