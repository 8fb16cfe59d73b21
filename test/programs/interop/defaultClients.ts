import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import type { Credentials } from '../../../src/protocol/index.ts'

/** Programs with RocketMQ's Java client and its default settings, for any version of it. */
const SOURCES = 'test/programs/interop/failover'

/** Returns the folder for a build of Java programs. */
export function interopFolder(name: string): string {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache')
  return join(process.env['INTEROP_CACHE'] ?? join(cache, 'ledgermq-interop'), name)
}

/** Returns the folder with the programs, built with this version of the client, and their files. */
function buildFolder(version: string): string {
  return interopFolder(`failover-${version}`)
}

/** Builds the programs if a source has changed. Needs a JDK 17 and Maven. */
export async function buildDefaultClients(version: string): Promise<void> {
  await buildJava(SOURCES, buildFolder(version), [`-Drocketmq.version=${version}`])
}

/** Builds a folder with a `pom.xml` into `out` if a source has changed. Needs a JDK 17 and Maven. */
export async function buildJava(
  folder: string,
  out: string,
  settings: readonly string[] = []
): Promise<void> {
  const sources = readdirSync(folder, { recursive: true }).map(name => join(folder, String(name)))
  const changedMs = Math.max(...sources.map(path => statSync(path).mtimeMs))
  const built = statSync(join(out, 'classpath'), { throwIfNoEntry: false })
  if (built !== undefined && built.mtimeMs > changedMs) return
  const pom = join(folder, 'pom.xml')
  const all = [...settings, `-Dinterop.build=${out}`]
  await promisify(execFile)('mvn', ['-q', '-B', '-f', pom, ...all, 'process-classes'])
}

/** Returns the class path of the programs in a folder of `buildJava`. */
export function classPathOf(out: string): string {
  return `${join(out, 'classes')}:${readFileSync(join(out, 'classpath'), 'utf8').trim()}`
}

/** Returns the arguments of `java` for one of the programs. */
export function defaultClientArgs(version: string, program: 'Main' | 'Chaos' | 'Faults'): string[] {
  const out = buildFolder(version)
  return [
    ...['-Xmx192m', '-XX:+UseSerialGC', `-Duser.home=${out}`],
    ...['-Drocketmq.client.logLevel=ERROR', `-Drocketmq.client.logRoot=${out}/logs`],
    ...['-cp', classPathOf(out), `ledgermq.failover.${program}`]
  ]
}

/** Results of one application, with one figure for each interval between two marks. */
export interface DefaultResult {
  readonly topic: string
  /** Acknowledged messages; `missing`: those of them that never arrived. */
  readonly sent: number
  readonly failed: number
  readonly missing: number
  readonly repeated: number
  readonly disorders: number
  /** Longest send, silence of the consumer and delivery, ms. */
  readonly sendsMs: readonly number[]
  readonly silencesMs: readonly number[]
  readonly deliveriesMs: readonly number[]
  /** Why the last failed send failed; '' if none did. */
  readonly failure: string
}

/** Returns the beginning of the topics that clients of a version use. */
function prefixOf(version: string): string {
  return `V${version.replaceAll('.', '_')}_`
}

/** Returns the topics of `DefaultClients`. They must exist before. */
export function topicsOf(version: string): string[] {
  return ['Plain', 'Ordered', 'Transactions'].map(flow => `${prefixOf(version)}${flow}`)
}

/**
 * A process with three applications that send and consume until `results`: one sends plain
 * messages, one ordered ones, one transactions.
 */
export class DefaultClients {
  readonly version: string
  readonly #child: ChildProcess
  readonly #results: DefaultResult[] = []
  readonly #ended: Promise<unknown>

  private constructor(version: string, args: string[], started: () => void) {
    this.version = version
    this.#child = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#ended = new Promise(resolve => this.#child.once('exit', resolve))
    createInterface({ input: this.#child.stdout! }).on('line', line => {
      if (line === 'started') started()
      else if (line.startsWith('{')) this.#results.push(JSON.parse(line) as DefaultResult)
    })
  }

  /** Resolves when each application has received a message. Rejects if the process ends before. */
  static start(
    version: string,
    nameServer: string,
    account?: Credentials,
    javaOptions: readonly string[] = []
  ): Promise<DefaultClients> {
    const keys = account === undefined ? [] : [account.accessKey, account.secretKey]
    const args = [
      ...javaOptions,
      ...defaultClientArgs(version, 'Main'),
      nameServer,
      prefixOf(version),
      ...keys
    ]
    return new Promise((resolve, reject) => {
      const clients = new DefaultClients(version, args, () => resolve(clients))
      void clients.#ended.then(() => reject(new Error(`the client ${version} has ended`)))
    })
  }

  /** Begins a new interval. */
  mark(): void {
    this.#child.stdin?.write('mark\n')
  }

  /** Ends the sends. Resolves when everything has arrived, or after 90 s. */
  async results(): Promise<DefaultResult[]> {
    this.#child.stdin?.end()
    await this.#ended
    return this.#results
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}
