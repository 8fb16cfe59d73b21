import { join } from 'node:path'
import { Admin, type Client, connect, Producer, parseNameServers } from '../../client/index.ts'
import type { Platform } from '../../platform/index.ts'
import { format } from '../text/format.ts'
import { type Cell, JsonOutput } from '../text/jsonOutput.ts'
import type { CommandIo, ToolCredentials } from './io.ts'

const LOCAL_NAME_SERVER = '127.0.0.1:9876'
const PROGRESS_MS = 1_000
/** Progress interval on a terminal, where a single line is redrawn. */
const BAR_MS = 100
const BAR_COLUMNS = 30

/** An option of a command, as the usage shows it. */
export interface OptionSpec {
  /** One letter; empty for an option with a long name only. */
  readonly short: string
  readonly long: string
  /** `optional`: a value may follow. */
  readonly takesValue: boolean | 'optional'
  readonly required: boolean
  readonly description: string
}

export interface Command {
  readonly name: string
  /** Another name that RocketMQ accepts. */
  readonly alias?: string
  readonly description: string
  readonly options: readonly OptionSpec[]
  /** Name of an optional positional argument. Its value is stored under the short name ''. */
  readonly argument?: string
  /**
   * Two options, by short name, of which exactly one is required. The usage shows them as
   * alternatives.
   */
  readonly oneOf?: readonly [string, string]
  /** Exit status if the command fails or its arguments are invalid. Default 1. */
  readonly failureStatus?: number
  run(context: CommandContext): Promise<void>
}

/** A command was called with invalid arguments. Prints the usage; exit status 1. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A command failed. Prints one sentence on stderr; exit status 1. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}

/** Declares an option with a value. */
export function value(short: string, long: string, description: string): OptionSpec {
  return { short, long, takesValue: true, required: false, description }
}

/** Declares a required option with a value. */
export function required(short: string, long: string, description: string): OptionSpec {
  return { short, long, takesValue: true, required: true, description }
}

/** Declares an option without a value. */
export function flag(short: string, long: string, description: string): OptionSpec {
  return { short, long, takesValue: false, required: false, description }
}

/** Options of one call, by short name. */
export class Arguments {
  readonly #values: ReadonlyMap<string, string | true>

  constructor(values: ReadonlyMap<string, string | true>) {
    this.#values = values
  }

  has(short: string): boolean {
    return this.#values.has(short)
  }

  /** Returns the trimmed value; null if the option is missing. */
  get(short: string): string | null {
    const raw = this.#values.get(short)
    return typeof raw === 'string' ? raw.trim() : null
  }

  /** Returns the value of a required option. */
  required(short: string): string {
    const raw = this.get(short)
    if (raw === null) throw new UsageError(`the option -${short} is missing`)
    return raw
  }

  integer(short: string, fallback: number): number {
    const raw = this.get(short)
    if (raw === null) return fallback
    if (!/^-?\d+$/.test(raw)) throw new UsageError(`-${short} needs a whole number, not "${raw}"`)
    return Number(raw)
  }

  /** Returns a boolean option, which most RocketMQ options write as the text `true` or `false`. */
  boolean(short: string, fallback: boolean): boolean {
    const raw = this.get(short)
    if (raw === null) return fallback
    if (!/^(true|false)$/i.test(raw)) {
      throw new UsageError(`-${short} needs true or false, not "${raw}"`)
    }
    return raw.toLowerCase() === 'true'
  }
}

/** Default name servers and credentials of a command. */
export interface ToolAccess {
  /** If null, the name servers come from the environment. */
  readonly nameServers: string | null
  readonly credentials: ToolCredentials
}

/** The admin client of a running command, for functions that only send requests. */
export type WithAdmin = Pick<CommandContext, 'admin'>

/** Arguments, output and connections of a running command. */
export class CommandContext {
  readonly args: Arguments
  readonly io: CommandIo
  /** Exit status after a success. */
  status = 0
  readonly #access: ToolAccess
  #admin: Admin | null = null
  /** Table header to print before the next text. */
  #head = ''
  /** Null for human-readable output. */
  readonly #json: JsonOutput | null
  #progressMs: number
  #hasBar = false

  constructor(args: Arguments, io: CommandIo, access: ToolAccess) {
    this.args = args
    this.io = io
    const requested = args.get('format')
    if (requested !== null && requested !== 'json')
      throw new UsageError('--format can be json only')
    this.#json = requested === null ? null : new JsonOutput(io.stdout)
    this.#access = access
    this.#progressMs = io.platform.clock.monotonicMs()
  }

  get platform(): Platform {
    return this.io.platform
  }

  /** The account with which requests are signed; null if there is none. */
  get credentials(): { accessKey: string; secretKey: string } | null {
    const { accessKey, secretKey } = this.#access.credentials
    return accessKey === undefined || secretKey === undefined ? null : { accessKey, secretKey }
  }

  /** Admin client. Connects on first use and is closed when the command ends. */
  get admin(): Admin {
    this.#admin ??= new Admin({
      nameServers: [...this.nameServers],
      platform: this.platform,
      ...this.#access.credentials
    })
    return this.#admin
  }

  /**
   * Name servers from `-n`, else from a named cluster or NAMESRV_ADDR. A command that specifies its
   * broker does not need any, because none may be left after a disaster.
   */
  get nameServers(): readonly string[] {
    const raw = this.args.get('n') ?? this.#access.nameServers ?? this.io.env['NAMESRV_ADDR'] ?? ''
    if (raw.trim() === '' && this.args.get('b') !== null) return [LOCAL_NAME_SERVER]
    if (raw.trim() === '') {
      throw new CommandError(
        'no name server given: use -n host:port, or set NAMESRV_ADDR in the environment, or choose a cluster with mqadmin context'
      )
    }
    return parseNameServers(raw)
  }

  /** Prints text formatted by `format`. */
  print(pattern: string, ...values: readonly Cell[]): void {
    if (this.#json === null) this.write(format(pattern, ...values))
    else this.#json.print(pattern, values)
  }

  /** Prints text formatted by `format`, in human-readable output only. */
  printTextOnly(pattern: string, ...values: readonly Cell[]): void {
    if (this.#json === null) this.write(format(pattern, ...values))
  }

  /**
   * Prints a table header together with the first row, or at the end, so that a failing command
   * shows only its error.
   */
  head(pattern: string, ...values: readonly Cell[]): void {
    if (this.#json !== null) this.#json.print(pattern, values)
    else this.#head += format(pattern, ...values)
  }

  /** Reports progress on stderr: as a bar on a terminal, otherwise as one line per second. */
  progress(what: string, done: number, all = 100): void {
    const percent = all <= 0 ? 100 : Math.floor((done * 100) / all)
    const nowMs = this.platform.clock.monotonicMs()
    const { isTerminal = false, stderr } = this.io
    if (nowMs - this.#progressMs < (isTerminal ? BAR_MS : PROGRESS_MS)) return
    this.#progressMs = nowMs
    const filled = Math.round((BAR_COLUMNS * percent) / 100)
    const bar = '#'.repeat(filled).padEnd(BAR_COLUMNS)
    stderr(isTerminal ? `\r[${bar}] ${percent} % ${what}\x1b[K` : `${what}: ${percent} %\n`)
    this.#hasBar = isTerminal
  }

  /** Removes the bar, so that other text has a line of its own. */
  #endProgress(): void {
    if (this.#hasBar) this.io.stderr('\r\x1b[K')
    this.#hasBar = false
  }

  /** Prints a text unchanged. */
  write(text: string): void {
    if (this.#json !== null) {
      this.#json.text(text)
      return
    }
    this.#endProgress()
    const head = this.#head
    this.#head = ''
    if (head + text !== '') this.io.stdout(head + text)
  }

  /** Prints `value` in JSON mode, and `text` otherwise. */
  show(value: unknown, text: () => string): void {
    if (this.#json === null) this.write(text())
    else this.#json.value(value)
  }

  /** Declares that the output is an unbounded stream. Call it before printing anything. */
  markStreaming(): void {
    if (this.#json !== null) this.#json.isEndless = true
  }

  /** Completes the output. After a failure, only results are printed. */
  end(hasFailed = false): void {
    this.#endProgress()
    if (this.#json !== null) this.#json.end(hasFailed)
    else if (!hasFailed) this.write('')
  }

  /** Writes a file and creates its directory if necessary. Returns its path. */
  async save(directory: string, name: string, bytes: Buffer): Promise<string> {
    const path = join(directory, name)
    await this.platform.disk.makeDirectory(directory)
    await this.platform.disk.writeFileAtomic(path, bytes)
    return path
  }

  /** Reports a problem that does not end the command. */
  warn(text: string): void {
    this.#endProgress()
    this.io.stderr(`${text}\n`)
  }

  /**
   * Returns a started producer, which the caller closes. `nameServers` and `credentials` default
   * to those of `admin`.
   */
  async producer(
    group: string,
    {
      trace = false,
      nameServers,
      credentials
    }: { trace?: boolean; nameServers?: string; credentials?: ToolCredentials | null } = {}
  ): Promise<Producer> {
    const producer = new Producer({
      group,
      trace,
      nameServers: nameServers ?? [...this.nameServers],
      platform: this.platform,
      ...(credentials ?? this.#access.credentials)
    })
    try {
      await producer.start()
    } catch (error) {
      await producer.close()
      throw error
    }
    return producer
  }

  /** Returns a connected client, which the caller closes. */
  connect(): Promise<Client> {
    return connect([...this.nameServers], { platform: this.platform, ...this.#access.credentials })
  }

  /**
   * Yields the address of `-b`, or the leader of each broker group of the cluster of `-c`, as
   * `Admin.eachLeader` does.
   */
  async *targets(timeoutMs?: number): AsyncGenerator<string, void> {
    const broker = this.args.get('b')
    if (broker === null) yield* this.admin.eachLeader(this.args.required('c'), timeoutMs)
    else yield broker
  }

  async close(): Promise<void> {
    this.#endProgress()
    await this.#admin?.close()
  }
}

/**
 * RocketMQ 5.3 also uses this option to find the brokers of light message queues (LMQ), which have
 * no route of their own.
 */
export const ROUTE = value(
  'c',
  'cluster',
  'a cluster, or the parent topic of a light message queue: query the brokers of its route'
)

export const BROKER_OR_CLUSTER: readonly OptionSpec[] = [
  value('b', 'brokerAddr', 'address of one broker, host:port'),
  value('c', 'clusterName', 'name of a cluster, for all of its broker groups')
]
