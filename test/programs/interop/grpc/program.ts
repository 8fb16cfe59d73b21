/**
 * A small program around one of RocketMQ's gRPC clients. The one of each language has these roles:
 *
 *   send TOPIC          sends a message for each line of its input: a topic, a body, and then nothing
 *                       or `group G`, `delay SECONDS`, `priority N`, `lite TOPIC`,
 *                       `end commit|rollback|check`. Prints `sent BODY MS` or `failed BODY MS REASON`.
 *                       Transactions of TOPIC that it leaves to "check" are committed at their check
 *   push GROUP TOPIC    prints `got BODY`; rejects bodies with a "!" at the end once: `refused BODY`
 *   simple GROUP TOPIC  receives and acknowledges: `got BODY`
 *   lite GROUP TOPIC    pushes from the lite topic "a": `got BODY`
 *
 * All print "ready" first, and end when their input ends.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'

/** Long enough for the redelivery of a response that was lost, after 60 s. */
export const TIMEOUT_MS = 120_000
const END_MS = 5_000

/** Resolves to whether the condition came true in time. */
export async function eventually(holds: () => boolean, withinMs = TIMEOUT_MS): Promise<boolean> {
  const endMs = performance.now() + withinMs
  while (!holds() && performance.now() < endMs) await pause(50)
  return holds()
}

export class ClientProgram {
  readonly #lines: { readonly text: string; readonly atMs: number }[] = []
  readonly #child

  constructor(command: string, words: readonly string[]) {
    const [program = '', ...options] = command.split(' ')
    this.#child = spawn(program, [...options, ...words], { stdio: ['pipe', 'pipe', 'inherit'] })
    // A program that has crashed fails its scenario, not the suite.
    this.#child.stdin.on('error', () => {})
    createInterface({ input: this.#child.stdout }).on('line', line =>
      this.#lines.push({ text: line.trim(), atMs: performance.now() })
    )
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }

  /** Returns the rest of the lines that begin with this word. */
  all(word: string): string[] {
    return this.#lines.flatMap(({ text }) =>
      text.startsWith(`${word} `) ? text.slice(word.length + 1) : []
    )
  }

  /** Returns the received bodies that begin with this text. */
  got(prefix: string): string[] {
    return this.all('got').filter(body => body.startsWith(prefix))
  }

  /** Returns the monotonic time at which it printed a line, ms; NaN if it has not. */
  timeOf(line: string): number {
    return this.#lines.find(({ text }) => text === line)?.atMs ?? Number.NaN
  }

  /** Rejects with its last lines if the condition does not come true. */
  async until(what: string, holds: () => boolean): Promise<void> {
    await eventually(() => holds() || this.hasEnded)
    if (holds()) return
    const last = this.#lines.slice(-3).map(({ text }) => text.slice(0, 300))
    throw new Error(`waited in vain for ${what}; its last lines: ${last.join('; ')}`)
  }

  async ready(): Promise<this> {
    await this.until('its start', () => this.timeOf('ready') > 0)
    return this
  }

  /** Sends one message. Resolves to the reason of its failure, or to null. */
  async trySend(topic: string, message: string): Promise<string | null> {
    const before = this.#lines.length
    const outcome = (): string | undefined =>
      this.#lines.slice(before).find(({ text }) => /^(sent|failed) /.test(text))?.text
    this.#child.stdin.write(`${topic} ${message}\n`)
    await this.until(`the send of ${message}`, () => outcome() !== undefined)
    return outcome()!.startsWith('sent') ? null : outcome()!
  }

  async send(topic: string, ...messages: string[]): Promise<void> {
    for (const message of messages) {
      const failure = await this.trySend(topic, message)
      if (failure !== null) throw new Error(failure)
    }
  }

  async end(): Promise<void> {
    this.#child.stdin.end()
    if (!(await eventually(() => this.hasEnded, END_MS))) this.#child.kill('SIGKILL')
  }
}
