import { EventEmitter, on } from 'node:events'
import { join } from 'node:path'
import {
  Admin,
  absenceText,
  type BrokerData,
  type Client,
  connect,
  groupsIn,
  leaderAddress,
  Producer,
  parseNameServers
} from '../../client/index.ts'
import { type Platform, printable, printableBlock, printableLines } from '../../platform/index.ts'
import { type Cell, format } from '../text/format.ts'
import { CommandError } from './errors.ts'
import type { CommandIo, ToolCredentials } from './io.ts'
import type { Options, Target, Values } from './options.ts'
import { Omissions } from './reach.ts'

const PROGRESS_MS = 1_000
/** Progress interval on a terminal, where a single line is redrawn. */
const BAR_MS = 100
const BAR_COLUMNS = 30

/** A command's action on its options `V`, and the renderer of its results `R`. */
interface Definition<R, V> {
  readonly name: string
  /** Another name that RocketMQ accepts. */
  readonly alias?: string
  readonly description: string
  /**
   * Typical arguments, with the names of the cluster of scripts/fast-try.sh. The help shows them,
   * and a test must run them (test/admin/examples.ts).
   */
  readonly example: string
  /** Exit status if the command fails or its arguments are invalid. Default 1. */
  readonly failureStatus?: number
  /**
   * Returns the topic by whose route the command finds its brokers: null for all topics, undefined
   * for none. Routes omit a group that is down, so the runner reports it.
   */
  routedBy?(options: V): string | null | undefined
  /**
   * Yields results as they become known; those before a failure are printed too. They are the
   * output of `--format json`, where an array counts as its elements.
   */
  run(context: CommandContext, options: V): AsyncIterable<R>
  /**
   * Formats a result as RocketMQ does. `index` is the number of earlier results. The control
   * characters in the result's strings have been escaped, because clients choose many of them.
   */
  text(result: NoInfer<R>, options: V, index: number): string
  /** Whether the text is JSON or a script, so that `text` needs the result's strings unescaped. */
  readonly isTextCode?: boolean
  /** Text before the first result. A command that fails before it prints only its error. */
  head?(options: V): string
  /** Text after a success. */
  foot?(options: V, first: NoInfer<R> | undefined): string
  /** Whether the command may never end. JSON is then one result per line, instead of an array. */
  isEndless?(options: V): boolean
}

export interface Command<R = unknown, V = unknown> extends Definition<R, V> {
  readonly options: Options
}

/** Declares a command. The types of its options and results are inferred, so `run` comes first. */
export function command<O extends Options, R>(
  definition: Definition<R, Values<O>> & { readonly options: O }
): Command<R, Values<O>> {
  return definition
}

export type Emit<R> = (result: R) => void

/** Yields what `work` emits, for work that runs concurrently or inside callbacks. */
export async function* emitted<R>(work: (emit: Emit<R>) => Promise<unknown>): AsyncGenerator<R> {
  const emitter = new EventEmitter()
  const results = on(emitter, 'result', { close: ['end'] })
  const done = work(result => emitter.emit('result', result))
  void Promise.allSettled([done]).then(() => emitter.emit('end'))
  for await (const [result] of results) yield result as R
  await done
}

/** Settings of every command, from the command line and the environment. */
export interface Invocation {
  /** Addresses as for `-n`; empty if there are none. */
  readonly nameServers: string
  readonly credentials: ToolCredentials
  /**
   * The context in use, and whether it was selected or named, instead of found by its name servers.
   */
  readonly context?: { readonly name: string; readonly isNamed: boolean } | undefined
  readonly isJson: boolean
  /** All commands of the program. */
  readonly commands: readonly Command[]
}

/** Connections and diagnostics of a running command. */
export class CommandContext {
  readonly io: CommandIo
  readonly invocation: Invocation
  /** Exit status after a success. */
  status = 0
  /** If it has entries, the command ends with an error that names them. */
  readonly omissions = new Omissions()
  #admin: Admin | null = null
  readonly #clients: (Producer | Client)[] = []
  #progressMs: number
  #hasBar = false
  #isMidLine = false

  constructor(io: CommandIo, invocation: Invocation) {
    this.io = io
    this.invocation = invocation
    this.#progressMs = io.platform.clock.monotonicMs()
  }

  get platform(): Platform {
    return this.io.platform
  }

  /** The account with which requests are signed; null if there is none. */
  get credentials(): { accessKey: string; secretKey: string } | null {
    const { accessKey, secretKey } = this.invocation.credentials
    return accessKey === undefined || secretKey === undefined ? null : { accessKey, secretKey }
  }

  /** Admin client. Connects on first use and is closed when the command ends. */
  get admin(): Admin {
    this.#admin ??= new Admin({
      nameServers: [...this.nameServers],
      platform: this.platform,
      ...this.invocation.credentials
    })
    return this.#admin
  }

  get nameServers(): readonly string[] {
    const raw = this.invocation.nameServers
    if (raw.trim() === '') {
      throw new CommandError(
        'no name server given: use -n host:port, or set NAMESRV_ADDR in the environment, or choose a cluster with mqadmin context'
      )
    }
    return parseNameServers(raw)
  }

  /** Prints commentary that is no part of a result, and that JSON therefore omits. */
  note(pattern: string, ...values: readonly Cell[]): void {
    if (!this.invocation.isJson) this.write(format(pattern, ...values))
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
    const task = printable(what)
    stderr(isTerminal ? `\r[${bar}] ${percent} % ${task}\x1b[K` : `${task}: ${percent} %\n`)
    this.#hasBar = isTerminal
  }

  /** Removes the bar, so that other text has a line of its own. */
  #endProgress(): void {
    if (this.#hasBar) this.io.stderr('\r\x1b[K')
    this.#hasBar = false
  }

  /**
   * Writes to stdout, and escapes control characters other than line breaks and tabs. JSON keeps
   * its meaning. Only the runner calls it: commands yield results.
   */
  write(text: string): void {
    this.#endProgress()
    if (text === '') return
    this.io.stdout(printableLines(text))
    this.#isMidLine = !text.endsWith('\n')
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
    this.io.stderr(`${printableBlock(text)}\n`)
  }

  /** Returns a started producer, which `close` closes. `options` replace those of `admin`. */
  async producer(
    group: string,
    options: Partial<ConstructorParameters<typeof Producer>[0]> = {}
  ): Promise<Producer> {
    const producer = new Producer({
      producerGroup: group,
      trace: false,
      nameServers: options.nameServers ?? [...this.nameServers],
      platform: this.platform,
      ...this.invocation.credentials,
      ...options
    })
    this.#clients.push(producer)
    await producer.start()
    return producer
  }

  /** Returns a connected client, which `close` closes. */
  async connect(): Promise<Client> {
    const options = { platform: this.platform, ...this.invocation.credentials }
    const client = await connect([...this.nameServers], options)
    this.#clients.push(client)
    return client
  }

  /**
   * Yields the address of `-b`, or the leader of each broker group of the cluster of `-c`, as
   * `Admin.eachLeader` does. Groups without a leader become omissions.
   */
  async *targets({ brokerAddr, clusterName }: Target, timeoutMs?: number): AsyncGenerator<string> {
    if (brokerAddr !== null) return yield brokerAddr
    let others = ''
    for await (const group of this.admin.eachGroup(clusterName!, timeoutMs)) {
      const address = leaderAddress(group)
      this.omissions.learn(group)
      if (address === null) this.omissions.add(group.brokerName, absenceText(group) + others)
      else {
        others = '; the other broker groups were reached'
        yield address
      }
    }
  }

  /** Returns the registered groups of a cluster, or of all. Missing ones become omissions. */
  async groups(cluster: string | null): Promise<BrokerData[]> {
    return this.omissions.present(groupsIn(await this.admin.nameServers.membership(), cluster))
  }

  /** Returns the address of `-b`, or all brokers of `groups`. */
  async members({ brokerAddr, clusterName }: Target): Promise<readonly string[]> {
    if (brokerAddr !== null) return [brokerAddr]
    return (await this.groups(clusterName)).flatMap(({ addresses }) => [...addresses.values()])
  }

  async close(): Promise<void> {
    this.#endProgress()
    // Some of RocketMQ's outputs end without a newline, and scripts get them unchanged.
    if (this.#isMidLine && this.io.isTerminal === true) this.io.stderr('\n')
    for (const client of this.#clients) await client.close()
    await this.#admin?.close()
  }
}
