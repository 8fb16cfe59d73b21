import { type ChildProcess, spawn } from 'node:child_process'
import process from 'node:process'
import { releaseProgramLater } from '../../platform/releaseProgram.ts'
import {
  type FromBroker,
  type FromSupervisor,
  RESTART_STATUS,
  SITUATION_VARIABLE,
  type Situation
} from '../../platform/supervision.ts'
import { Ports } from './ports.ts'

/** Pauses before restarts of a broker that does not run for `STEADY_MS`, ms. */
const PAUSES_MS = [0, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000]
const STEADY_MS = 60_000
/**
 * Pause before a restart while other members serve the clients, ms: their election comes first.
 */
const ELECTION_MS = 1_000
/** Time for what a dead broker has said to be heard, ms. */
const LAST_WORDS_MS = 10
/** Restarts in a row that may fail with a reason (status 253) before the broker is given up. */
const REFUSALS_MAX = 6

/** Statuses of a broker that ended on purpose: stopped; rejected its start; cannot go on. */
const STOPPED = 0
const START_FAILED = 253
const CANNOT_GO_ON = 255
const SIGNAL_STATUS = 128

const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const

/** Runs the broker, and starts it again if it dies. Ends as the broker does when it ends. */
export class BrokerProcess {
  readonly #command: string
  readonly #args: readonly string[]
  readonly #ports = new Ports((message, socket) => this.#tell(message, socket))
  #child: ChildProcess | null = null
  #startedMs = 0
  /** Whether it has served clients before. */
  #hasServed: boolean = false
  #isObedient: boolean = false
  #isEnding: boolean = false
  /** Signals received, by which repeated ones are told from those to a whole process group. */
  readonly #signals = new Map<NodeJS.Signals, number>()
  /** Deaths in a row. */
  #deaths = 0
  #refusals = 0

  constructor(command: string, args: readonly string[]) {
    this.#command = command
    this.#args = args
    for (const signal of SIGNALS) process.on(signal, () => this.#signalled(signal))
    // Starts the debugger of a Node.js process; the broker is meant.
    process.on('SIGUSR1', () => this.#child?.kill('SIGUSR1'))
  }

  start(lastEnd: string | null = null): void {
    const situation: Situation = { heldPorts: this.#ports.numbers, lastEnd }
    this.#startedMs = performance.now()
    this.#isObedient = false
    const child = spawn(this.#command, this.#args, {
      // Tells it from this process in lists.
      argv0: 'mqbroker',
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, [SITUATION_VARIABLE]: JSON.stringify(situation) }
    })
    this.#child = child
    child.on('message', message => this.#heard(message as FromBroker))
    child.once('error', ({ message }) => {
      process.stderr.write(`${this.#command} cannot be started: ${message}\n`)
      process.exit(1)
    })
    child.once('exit', (status, signal) => {
      // Its last messages may still be on their way.
      setTimeout(() => this.#ended(status, signal), LAST_WORDS_MS)
    })
  }

  #tell(message: FromSupervisor, socket?: ChildSocket): void {
    // A dead broker loses the message. `#ended` does what is left.
    this.#child?.send(message, socket, { keepOpen: true }, () => {})
  }

  #heard(message: FromBroker): void {
    if (message.type === 'obedient') this.#isObedient = true
    else if (message.type === 'ending') this.#isEnding = true
    else this.#ports.heard(message)
    if (message.type === 'ready') {
      this.#hasServed = true
      this.#refusals = 0
      releaseProgramLater()
    }
  }

  #signalled(signal: (typeof SIGNALS)[number]): void {
    const count = (this.#signals.get(signal) ?? 0) + 1
    this.#signals.set(signal, count)
    const child = this.#child
    if (child === null) process.exit(0) // between two lives of the broker
    if (this.#isObedient) this.#tell({ type: 'signal', signal, count })
    else child.kill(signal)
  }

  #ended(status: number | null, signal: NodeJS.Signals | null): void {
    this.#child = null
    const end = signal === null ? `with status ${status}` : `by ${signal}`
    if (status === RESTART_STATUS && !this.#isEnding) {
      this.#ports.brokerEnded()
      this.start()
      return
    }
    if (this.#isFinal(status, signal)) {
      if (signal !== null) endBy(signal)
      process.exit(status ?? 1)
    }
    this.#ports.brokerEnded()
    if (performance.now() - this.#startedMs > STEADY_MS) this.#deaths = 0
    const pauseMs = Math.max(
      PAUSES_MS[Math.min(this.#deaths, PAUSES_MS.length - 1)]!,
      this.#ports.hasStandIns ? ELECTION_MS : 0
    )
    this.#deaths += 1
    process.stderr.write(`The broker ended ${end}. It restarts in ${pauseMs} ms.\n`)
    setTimeout(() => this.start(end), pauseMs)
  }

  /** Returns whether the broker is to stay down. */
  #isFinal(status: number | null, signal: NodeJS.Signals | null): boolean {
    if (this.#isEnding || status === STOPPED || status === CANNOT_GO_ON) return true
    // One that was killed may have served, and died before it said so.
    if (!this.#hasServed && signal === null) return true
    if (status === START_FAILED) this.#refusals += 1
    return this.#refusals >= REFUSALS_MAX || SIGNALS.some(name => name === signal)
  }
}

type ChildSocket = Parameters<ChildProcess['send']>[1]

/** Ends this process in the same way, for those who wait for it. */
function endBy(signal: NodeJS.Signals): void {
  process.removeAllListeners(signal)
  process.kill(process.pid, signal)
  // Signals that are ignored, or whose default is none.
  setTimeout(() => process.exit(SIGNAL_STATUS), 100)
}
