import { BoundedLogger, type Clock, type Logger } from '../platform/index.ts'

/** Maximum log lines per window about events that clients can cause; the rest are only counted. */
const LINES_PER_WINDOW = 10

/** Returns a logger for events that a client can cause at will. */
export function boundedLog(clock: Clock, logger: Logger): Logger {
  return new BoundedLogger(logger, clock, LINES_PER_WINDOW, count =>
    logger.warn('LMQ7035: Similar log lines suppressed', { count })
  )
}
