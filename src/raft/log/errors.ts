import type { Fault } from './types.ts'

export type LogErrorCode =
  | 'LMQ_LOG_DAMAGED_ENTRY'
  | 'LMQ_LOG_TRIMMED'
  | 'LMQ_LOG_NOT_THERE'
  | 'LMQ_LOG_REPAIR'
  | 'LMQ_LOG_FAILED'
  | 'LMQ_LOG_CLOSED'
  | 'LMQ_LOG_UNUSABLE'

/** The log cannot perform the requested operation. */
export class LogError extends Error {
  readonly code: LogErrorCode
  constructor(code: LogErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = new.target.name
    this.code = code
  }
}

/** The entry's bytes are damaged; a peer must repair it. */
export class DamagedEntryError extends LogError {
  readonly fault: Fault
  constructor(fault: Fault) {
    super('LMQ_LOG_DAMAGED_ENTRY', `entry ${fault.index} at ${fault.position} is damaged`)
    this.fault = fault
  }
}

/** The entry has been trimmed. */
export class TrimmedError extends LogError {
  constructor(what: string, firstIndex: number, startPosition: number) {
    super(
      'LMQ_LOG_TRIMMED',
      `${what} was trimmed: the log begins with entry ${firstIndex} at ${startPosition}`
    )
  }
}

/** The bytes offered for a repair are not the damaged entry. */
export class RepairError extends LogError {
  constructor(index: number, reason: string) {
    super('LMQ_LOG_REPAIR', `entry ${index} cannot be repaired with these bytes: ${reason}`)
  }
}

/** An earlier write, sync or save of the hard state failed: nothing is written any more (R-D8). */
export class LogFailedError extends LogError {
  constructor(cause: Error) {
    super('LMQ_LOG_FAILED', `the log's disk failed: ${cause.message}`, { cause })
  }
}

/** The directory cannot be opened as a log. The message explains why and what to do. */
export class UnusableLogError extends LogError {
  constructor(message: string) {
    super('LMQ_LOG_UNUSABLE', message)
  }
}

/** Returns a rejection handler that yields `fallback` for a damaged entry, and otherwise throws. */
export function ifDamaged<T>(fallback: T): (error: unknown) => T {
  return error => {
    if (error instanceof DamagedEntryError) return fallback
    throw error
  }
}
