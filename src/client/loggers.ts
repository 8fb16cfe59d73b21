import { type LogFields, type Logger, printableBlock } from '../platform/index.ts'

/** Writes warnings and errors to the console, and nothing else. */
export const consoleLogger: Logger = {
  debug() {},
  info() {},
  warn: (message, fields) => console.warn(line(message, fields)),
  error: (message, fields) => console.error(line(message, fields))
}

/** Puts the error, which may be a stack, after the other fields. */
function line(message: string, { error, ...others }: LogFields = {}): string {
  const where = Object.entries(others).map(([name, value]) => `${name}=${value}`)
  const cause = error === undefined ? '' : `: ${error}`
  return printableBlock(`ledgermq: ${[message, ...where].join(' ')}${cause}`)
}

/** Returns a logger that also passes each warning and error to `onError`. */
export function notifyingLogger(
  logger: Logger,
  onError: (error: Error, fields: LogFields) => void
): Logger {
  const notify = (message: string, fields: LogFields = {}): void => {
    const cause = fields['error'] === undefined ? '' : `: ${fields['error']}`
    onError(new Error(message + cause), { problem: message, ...fields })
  }
  return {
    debug: (message, fields) => logger.debug(message, fields),
    info: (message, fields) => logger.info(message, fields),
    warn(message, fields) {
      logger.warn(message, fields)
      notify(message, fields)
    },
    error(message, fields) {
      logger.error(message, fields)
      notify(message, fields)
    }
  }
}
