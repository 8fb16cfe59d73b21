import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'

export interface TargetSettings {
  directory: string
  /** One port for each member, for traffic between members. */
  raftPorts: readonly number[]
  /** Broker settings beside the usual ones. */
  broker: Record<string, string>
}

/** Report of a victim. Memory is measured after a garbage collection. */
export interface TargetReport {
  nameServerPort: number
  brokerPorts: number[]
  /** A broker leads: it takes writes and has its topics. */
  ready: boolean
  rssBytes: number
  /** Heap in use, and what hangs on it outside: buffers. */
  heapBytes: number
  /** Longest time since the last report that the event loop stood still. */
  longestStallMs: number
  lines: { debug: number; info: number; warn: number; error: number }
  /** Bytes of all log lines except debug ones. */
  logBytes: number
  errors: string[]
  warnings: string[]
  connections: number
  held: number
  topics: number
  groups: number
}

/** The parent's side of a victim. */
export class TargetProcess {
  readonly #child: ChildProcess
  #first: TargetReport
  #stderr = ''

  private constructor(child: ChildProcess, first: TargetReport) {
    this.#child = child
    this.#first = first
    child.stderr?.on('data', chunk => {
      this.#stderr = (this.#stderr + String(chunk)).slice(-8_000)
    })
  }

  /** Resolves when it serves. */
  static async start(settings: TargetSettings): Promise<TargetProcess> {
    const child = fork(new URL('./target.js', import.meta.url), [JSON.stringify(settings)], {
      execArgv: ['--expose-gc', '--unhandled-rejections=strict'],
      stdio: ['ignore', 'inherit', 'pipe', 'ipc']
    })
    let stderr = ''
    child.stderr?.on('data', chunk => {
      stderr += String(chunk)
    })
    const first = await Promise.race([
      once(child, 'message').then(([message]) => message as TargetReport),
      once(child, 'exit').then(([code]) => {
        throw new Error(`the victim ended with ${code} at its start: ${stderr}`)
      })
    ])
    const victim = new TargetProcess(child, first)
    for (let last = first; !last.ready; ) last = await victim.report()
    return victim
  }

  get brokerPorts(): readonly number[] {
    return this.#first.brokerPorts
  }

  get nameServerPort(): number {
    return this.#first.nameServerPort
  }

  get alive(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** Last output on its standard error. */
  get lastWords(): string {
    return this.#stderr
  }

  async report(): Promise<TargetReport> {
    if (!this.alive) throw new Error(`the victim has died: ${this.#stderr}`)
    const done = new AbortController()
    const options = { signal: done.signal }
    const responded = once(this.#child, 'message', options).then(
      ([message]) => message as TargetReport
    )
    const ended = once(this.#child, 'exit', options).then(([code, signal]) => {
      throw new Error(`the victim has died (${code ?? signal}): ${this.#stderr}`)
    })
    this.#child.send('report')
    try {
      return await Promise.race([responded, ended])
    } finally {
      // The one that did not happen is not waited for any more.
      ended.catch(() => {})
      responded.catch(() => {})
      done.abort()
    }
  }

  async stop(): Promise<void> {
    if (!this.alive) return
    const ended = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await ended
  }
}
