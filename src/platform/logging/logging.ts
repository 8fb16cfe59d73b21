import { appendFileSync } from 'node:fs'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { getOrInsert } from '../collections/getOrInsert.ts'
import { makeDirectoryNow } from '../files/makeDirectory.ts'
import type { LogFields, Logger } from '../logger.ts'
import { realClock } from '../real/realClock.ts'
import { settlesWithin } from '../time/pause.ts'
import { BoundedLogger } from './boundedLogger.ts'
import { consoleTarget, LogFile } from './logFile.ts'
import { LogWriter, type LogWriterOptions } from './logWriter.ts'
import { printable } from './printable.ts'

/** Log levels, most urgent first. */
export const LOG_LEVELS = ['error', 'warn', 'info', 'debug'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]
/** `text` is for humans; `json` writes one object per line for log collectors. */
export const LOG_FORMATS = ['text', 'json'] as const
export type LogFormat = (typeof LOG_FORMATS)[number]

export interface LoggingOptions {
  /**
   * Directory of the files, created if missing. RocketMQ's layout:
   * `~/logs/rocketmqlogs/broker.log`, `store.log` and so on. If it is not writable and `console` is
   * true, events go to the console only. `/dev/null`: no files.
   */
  directory: string
  /** Least urgent level that is written. */
  level: LogLevel
  /** Whether events also go to the standard output. */
  console: boolean
  /** Default `text`. */
  format?: LogFormat
  /** Size at which a file is rotated, bytes. */
  fileBytesMax?: number
  /** Files kept for each name, including the current one. */
  filesMax?: number
}

const FILE_BYTES_MAX = 128 * 1024 * 1024
const FILES_MAX = 10
/** Longer names and values, which untrusted clients may choose, are truncated. */
const FIELD_CHARACTERS_MAX = 2_000
/** Timeout for the last lines, ms, so that a hanging disk does not delay the end. */
const CLOSE_MS = 2_000

/** Loggers of a process or broker. Each name has its own file, created with its first line. */
export class Logging {
  readonly #options: LoggingOptions
  readonly #line: LineFormatter
  readonly #files = new Map<string, LogWriter>()
  readonly #loggers = new Map<string, Logger>()
  readonly #console: LogWriter | null

  constructor(options: LoggingOptions) {
    this.#options = options
    this.#line = options.format === 'json' ? jsonLineOf : lineOf
    this.#console = options.console
      ? new LogWriter(consoleTarget, { droppedLine: droppedLineOf('console', this.#line) })
      : null
  }

  /** Returns the logger for `<name>.log`. */
  logger(name: string): Logger {
    return getOrInsert(this.#loggers, name, () => new BoundedLogger(this.#create(name), realClock))
  }

  /**
   * Returns a function that appends a line to `<name><suffix>.log`, whatever the log level. The
   * lines are JSON. Without files, they go to the console.
   */
  lineFiles(name: string): (suffix: string, line: string) => void {
    return (suffix, line) => {
      const file = this.#files.get(name + suffix) ?? this.#open(name + suffix, jsonLineOf)
      const writer = file ?? this.#console
      writer?.write(printable(line))
    }
  }

  /** Resolves when everything is written, after 2 s at the latest. */
  async close(): Promise<void> {
    const writers = [...this.#files.values(), ...(this.#console === null ? [] : [this.#console])]
    await settlesWithin(realClock, CLOSE_MS, Promise.allSettled(writers.map(each => each.close())))
  }

  /** Writes buffered lines synchronously, for a process that dies in this tick. */
  writeNow(): void {
    const { directory } = this.#options
    for (const [name, writer] of this.#files) {
      try {
        makeDirectoryNow(directory)
        appendFileSync(join(directory, `${name}.log`), writer.take())
      } catch {
        // Standard error has the reason too.
      }
    }
  }

  #open(name: string, format: LineFormatter): LogWriter | null {
    const { directory, fileBytesMax, filesMax } = this.#options
    if (directory === devNull) return null
    const path = join(directory, `${name}.log`)
    const limits = { bytesMax: fileBytesMax ?? FILE_BYTES_MAX, filesMax: filesMax ?? FILES_MAX }
    const options: LogWriterOptions = {
      droppedLine: droppedLineOf(name, format),
      onError: error =>
        this.#console?.write(
          error === null
            ? this.#line(name, 'info', 'Log file writable again', { path })
            : this.#line(name, 'warn', 'LMQ7030: Log file cannot be written, retrying', {
                path,
                reason: error.message
              })
        )
    }
    const file = new LogWriter(new LogFile(path, limits), options)
    this.#files.set(name, file)
    return file
  }

  #create(name: string): Logger {
    const file = this.#open(name, this.#line)
    const leastUrgent = LOG_LEVELS.indexOf(this.#options.level)
    const at = (level: LogLevel): Logger[LogLevel] => {
      if (LOG_LEVELS.indexOf(level) > leastUrgent) return () => {}
      return (message, fields) => {
        const line = this.#line(name, level, message, fields)
        file?.write(line)
        this.#console?.write(line)
      }
    }
    return { error: at('error'), warn: at('warn'), info: at('info'), debug: at('debug') }
  }
}

type LineFormatter = (name: string, level: LogLevel, message: string, fields?: LogFields) => string

function droppedLineOf(name: string, format: LineFormatter): LogWriterOptions['droppedLine'] {
  return count =>
    format(name, 'warn', 'LMQ7031: Log lines dropped: they could not be written', { count })
}

/**
 * Formats an event as
 * `{"time":"2026-11-21T09:00:00.123Z","level":"info","logger":"broker","message":…}`, followed by
 * its fields.
 */
function jsonLineOf(name: string, level: LogLevel, message: string, fields?: LogFields): string {
  const event = { time: new Date().toISOString(), level, logger: name, message: truncate(message) }
  const more = Object.entries(fields ?? {}).map(([key, value]) => [key, jsonValue(value)])
  // The event's own names come first, and win.
  return printable(JSON.stringify({ ...event, ...Object.fromEntries(more), ...event }))
}

function jsonValue(value: unknown): unknown {
  if (value instanceof Error) return truncate(value.stack ?? value.message)
  if (typeof value === 'string') return truncate(value)
  return typeof value === 'bigint' ? String(value) : value
}

/**
 * Formats an event as one line: `2026-11-21 10:00:00,123 INFO broker - role changed term=4
 * role=leader`.
 */
function lineOf(name: string, level: LogLevel, message: string, fields?: LogFields): string {
  const event = printable(truncate(message) + tail(fields))
  return `${localTime(new Date())} ${level.toUpperCase()} ${name} - ${event}`
}

function localTime(now: Date): string {
  const two = (value: number): string => String(value).padStart(2, '0')
  const date = `${now.getFullYear()}-${two(now.getMonth() + 1)}-${two(now.getDate())}`
  const time = `${two(now.getHours())}:${two(now.getMinutes())}:${two(now.getSeconds())}`
  return `${date} ${time},${String(now.getMilliseconds()).padStart(3, '0')}`
}

function tail(fields: LogFields | undefined): string {
  let text = ''
  for (const [key, value] of Object.entries(fields ?? {})) text += ` ${key}=${plain(value)}`
  return text
}

function plain(value: unknown): string {
  if (value instanceof Error) return JSON.stringify(truncate(value.stack ?? value.message))
  if (typeof value === 'string') {
    const text = truncate(value)
    return /^[\w./:@%;,+-]+$/.test(text) ? text : JSON.stringify(text)
  }
  if (typeof value === 'object' && value !== null) return truncate(JSON.stringify(value))
  return String(value)
}

function truncate(text: string): string {
  if (text.length <= FIELD_CHARACTERS_MAX) return text
  return `${text.slice(0, FIELD_CHARACTERS_MAX)}… (${text.length} characters)`
}
