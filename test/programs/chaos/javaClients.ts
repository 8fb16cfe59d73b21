import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { defaultClientArgs } from '../interop/defaultClients.ts'
import { APPLICATION, IS_PRODUCTION, JAVA_TLS } from '../production/environment.ts'
import type { Recorder } from './bus.ts'
import type { HistoryEvent } from './events.ts'
import type { JavaClient } from './topics.ts'

/** RocketMQ's own Java client as a sender for each queue of a topic and its orderly consumer, in a process of its own. */
export class JavaClients {
  readonly #child: ChildProcess
  #started: () => void = () => {}
  #drained: () => void = () => {}
  acknowledged = 0
  failed = 0

  private constructor(
    args: readonly string[],
    recorder: Recorder,
    report: (event: HistoryEvent) => void
  ) {
    this.#child = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#child.once('exit', code => {
      if (code !== 0) throw new Error(`the Java client ended with status ${code}`)
    })
    const lines = createInterface({ input: this.#child.stdout! })
    lines.on('line', line => {
      if (!line.startsWith('{')) return
      if (line.includes('"started"')) return this.#started()
      if (line.includes('"drained"')) return this.#drained()
      const event = JSON.parse(line) as HistoryEvent
      if (event.op === 'send' && event.kind === 'ok') this.acknowledged += 1
      if (event.op === 'send' && event.kind === 'unknown') this.failed += 1
      recorder.add(event)
      report(event)
    })
  }

  /** Resolves when it consumes: to start it needs a name server, which a fault may take away. */
  static async start(
    { version, topic, group }: JavaClient,
    nameServers: string,
    senderMs: number,
    recorder: Recorder,
    report: (event: HistoryEvent) => void
  ): Promise<JavaClients> {
    const args = [
      ...JAVA_TLS,
      ...defaultClientArgs(version, 'Chaos'),
      nameServers,
      topic,
      group,
      String(senderMs),
      ...(IS_PRODUCTION ? [APPLICATION.accessKey, APPLICATION.secretKey] : [])
    ]
    const clients = new JavaClients(args, recorder, report)
    await new Promise<void>(resolve => {
      clients.#started = resolve
    })
    return clients
  }

  /** Resolves when the last send is settled. */
  async drain(): Promise<void> {
    const drained = new Promise<void>(resolve => {
      this.#drained = resolve
    })
    this.#child.stdin?.write('drain\n')
    await drained
  }

  async close(): Promise<void> {
    const gone = new Promise(resolve => this.#child.once('exit', resolve))
    this.#child.stdin?.end()
    await gone
  }
}
