import type { LogFields, Logger } from '../../../src/platform/index.ts'

/** Enough to reach back beyond a wait that failed after minutes. */
const LINES_MAX = 20_000

/** The last lines of all processes, for the report of a failing run. */
export class LogRecorder {
  readonly lines: string[] = []
  errors = 0
  /** Number of warnings by their code, such as LMQ3072. */
  readonly warnings = new Map<string, number>()
  /** They are called for each line of a process. */
  readonly listeners: ((name: string, message: string, fields: LogFields) => void)[] = []
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  add(level: string, name: string, message: string, fields: LogFields = {}): void {
    const text = Object.entries(fields).map(([key, value]) => `${key}=${shown(value)}`)
    this.lines.push(`${this.#nowMs().toFixed(3)} ${name} ${level} ${message} ${text.join(' ')}`)
    if (this.lines.length > LINES_MAX * 2) this.lines.splice(0, LINES_MAX)
  }

  of(name: string, died: () => boolean): Logger {
    const at = (level: string) => (message: string, fields?: LogFields) => {
      if (died()) return
      if (level === 'error') this.errors += 1
      if (level === 'WARN') {
        const code = message.split(':', 1)[0]!
        this.warnings.set(code, (this.warnings.get(code) ?? 0) + 1)
      }
      this.add(level, name, message, fields)
      for (const listener of this.listeners) listener(name, message, fields ?? {})
    }
    return { debug: () => {}, info: at('info'), warn: at('WARN'), error: at('ERROR') }
  }
}

function shown(value: unknown): string {
  if (value instanceof Error) return value.stack ?? value.message
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}
