import { type ChildProcess, spawn } from 'node:child_process'
import process from 'node:process'
import { handleSender } from '../../platform/process/handleSender.ts'
import { releaseExecutablePagesLater } from '../../platform/process/releaseProgram.ts'
import {
  type FromBroker,
  type FromSupervisor,
  RESTART_STATUS,
  START_CONTEXT_VARIABLE,
  type StartContext
} from '../../platform/process/supervision.ts'
import { Ports, type Send } from './ports.ts'

/** Restart backoff for a broker that does not stay up for `STABLE_UPTIME_MS`, ms. */
const BACKOFF_MS = [0, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000]
const STABLE_UPTIME_MS = 60_000
/**
 * Delay before a restart while other members serve the clients, ms, so that their election
 * completes first.
 */
const ELECTION_MS = 1_000
/** Time for a dead broker's last IPC messages to arrive, ms. */
const IPC_DRAIN_MS = 10
/**
 * Number of consecutive restarts that may fail with a reason (status 253) before the supervisor
 * exits.
 */
const FAILED_STARTS_MAX = 6

/** Exit statuses of a deliberate exit: stopped, start rejected, fatal error. */
const STOPPED = 0
const START_FAILED = 253
const FATAL = 255
const SIGNAL_STATUS = 128

const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const

/**
 * Runs the broker and restarts it if it dies. If the broker exits deliberately, exits in the same
 * way.
 */
export class BrokerProcess {
  readonly #command: string
  readonly #args: readonly string[]
  readonly #ports = new Ports((message, handle) => this.#send(message, handle))
  /** A dead broker loses the message; `#ended` cleans up. */
  #send: Send = () => {}
  #child: ChildProcess | null = null
  #startedMs = 0
  /** Whether it has served clients before. */
  #hasServed: boolean = false
  #handlesSignals: boolean = false
  #isEnding: boolean = false
  /**
   * Counts of received signals, which distinguish a repeated signal from one sent to the whole
   * process group.
   */
  readonly #signals = new Map<NodeJS.Signals, number>()
  /** Consecutive crashes. */
  #crashes = 0
  #failedStarts = 0

  constructor(command: string, args: readonly string[]) {
    this.#command = command
    this.#args = args
    for (const signal of SIGNALS) process.on(signal, () => this.#signalled(signal))
    // SIGUSR1 starts the Node.js debugger; it is meant for the broker.
    process.on('SIGUSR1', () => this.#child?.kill('SIGUSR1'))
  }

  start(lastEnd: string | null = null): void {
    const startContext: StartContext = { heldPorts: this.#ports.numbers, lastEnd }
    this.#startedMs = performance.now()
    this.#handlesSignals = false
    const child = spawn(this.#command, this.#args, {
      // Distinguishes it from this process in process lists.
      argv0: 'mqbroker',
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
      env: { ...process.env, [START_CONTEXT_VARIABLE]: JSON.stringify(startContext) }
    })
    this.#child = child
    this.#send = handleSender<FromSupervisor>(child)
    child.on('message', (message, handle) => this.#onMessage(message as FromBroker, handle))
    child.once('error', ({ message }) => {
      process.stderr.write(`${this.#command} cannot be started: ${message}\n`)
      process.exit(1)
    })
    child.once('exit', (status, signal) => {
      // Its last messages may still be in flight.
      setTimeout(() => this.#ended(status, signal), IPC_DRAIN_MS)
    })
  }

  #onMessage(message: FromBroker, handle: object | undefined): void {
    if (message.type === 'obedient') this.#handlesSignals = true
    else if (message.type === 'ending') this.#isEnding = true
    else this.#ports.onMessage(message, handle)
    if (message.type === 'ready') {
      this.#hasServed = true
      this.#failedStarts = 0
      releaseExecutablePagesLater()
    }
  }

  #signalled(signal: (typeof SIGNALS)[number]): void {
    const count = (this.#signals.get(signal) ?? 0) + 1
    this.#signals.set(signal, count)
    const child = this.#child
    if (child === null) process.exit(0) // The broker is between restarts.
    if (this.#handlesSignals) this.#send({ type: 'signal', signal, count })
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
      if (signal !== null) exitWithSignal(signal)
      process.exit(status ?? 1)
    }
    this.#ports.brokerEnded()
    if (performance.now() - this.#startedMs > STABLE_UPTIME_MS) this.#crashes = 0
    const pauseMs = Math.max(
      BACKOFF_MS[Math.min(this.#crashes, BACKOFF_MS.length - 1)]!,
      this.#ports.hasFallbackBrokers ? ELECTION_MS : 0
    )
    this.#crashes += 1
    process.stderr.write(`The broker ended ${end}. Restarting it in ${pauseMs} ms.\n`)
    setTimeout(() => this.start(end), pauseMs)
  }

  /** Returns whether the broker should stay down. */
  #isFinal(status: number | null, signal: NodeJS.Signals | null): boolean {
    if (this.#isEnding || status === STOPPED || status === FATAL) return true
    // A broker that was killed may have been serving and died before reporting it.
    if (!this.#hasServed && signal === null) return true
    if (status === START_FAILED) this.#failedStarts += 1
    return this.#failedStarts >= FAILED_STARTS_MAX || SIGNALS.some(name => name === signal)
  }
}

/** Terminates this process with the same signal, so that its parent sees it. */
function exitWithSignal(signal: NodeJS.Signals): void {
  process.removeAllListeners(signal)
  process.kill(process.pid, signal)
  // For signals that are ignored or have no default action.
  setTimeout(() => process.exit(SIGNAL_STATUS), 100)
}
