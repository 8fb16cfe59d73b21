import process from 'node:process'
import {
  type Clock,
  chownAdvice,
  endProcess,
  fileProblem,
  findSupervisor,
  type Logger,
  type Logging,
  mapStackTraces
} from '../../platform/index.ts'
import { pathOf, settingOf } from './settingOrigins.ts'

/** Exit status that a shell shows for SIGPIPE, 128 + 13. */
const PIPE_CLOSED = 141

/** Signals that end a server; SIGHUP does too if it has a terminal. */
const SIGNALS = ['SIGTERM', 'SIGINT']

export const STOP_LIMIT_MS = 30_000
/** Timeout for a stop after a second signal, ms. */
const EXPEDITED_STOP_MS = 10_000

/**
 * Runs a program. An exception is printed as one line on stderr, and the program exits with
 * `failureStatus`. If its output pipe is closed (`… | head`), it exits silently.
 */
export async function main(run: () => Promise<void>, failureStatus = 1): Promise<void> {
  mapStackTraces()
  for (const stream of [process.stdout, process.stderr]) stream.on('error', exitOnOutputError)
  // Ignores SIGHUP if no output is a terminal, as with nohup, systemd or Docker. Node.js resets
  // ignored signals, so nohup alone has no effect. Reopening log files needs no signal.
  if (!hasTerminal()) process.on('SIGHUP', () => {})
  try {
    await run()
  } catch (error) {
    process.stderr.write(`${describeError(error)}\n`)
    endProcess(failureStatus)
  }
}

function hasTerminal(): boolean {
  return process.stdout.isTTY || process.stderr.isTTY
}

function exitOnOutputError(error: NodeJS.ErrnoException): void {
  if (error.code === 'EPIPE') process.exit(PIPE_CLOSED)
  // The output is redirected to a full disk.
  process.stderr.write(`Cannot write the output: ${error.message}\n`)
  process.exit(1)
}

/** A running server. */
export interface Service {
  /** Startup line for the console and the logs, which RocketMQ's users and scripts wait for. */
  readonly startupLine: string
  /** Default: the program's log. */
  readonly logs?: readonly Logger[]
  /** Closes everything. Called again for a second signal, which shortens a graceful stop. */
  readonly stop: () => Promise<void>
  /** Timeout for `stop`, ms, after which the process ends. Default 30 s. */
  readonly stopLimitMs?: number
}

export interface ServerProcess {
  readonly clock: Clock
  readonly logging: Logging
  readonly logger: Logger
  /** Exit status if the start fails. */
  readonly failureStatus: number
}

/**
 * Runs a server until SIGTERM, SIGINT, or SIGHUP from its terminal. A signal during startup exits
 * immediately; later it calls `stop`. `fail` exits after a fatal error. Every stop has a timeout,
 * which is safe because a killed process loses nothing that was acknowledged.
 */
export async function serve(
  { clock, logging, logger, failureStatus }: ServerProcess,
  start: (fail: (reason: string, status: number) => void) => Promise<Service>
): Promise<void> {
  const supervisor = findSupervisor()
  let service: Service | null = null
  let signals = 0
  const closeLogsAndExit = (status: number): void => {
    void logging.close().then(() => endProcess(status))
  }
  const fail = (reason: string, status: number): void => {
    process.stderr.write(`${reason}\n`)
    closeLogsAndExit(status)
  }
  const failed = (what: string, status: number) => (error: unknown) => {
    const reason = describeError(error)
    logger.error(what, { reason })
    fail(reason, status)
  }
  const stop = (signal: string): void => {
    signals += 1
    supervisor?.send({ type: 'ending' })
    logger.info('Signal received, stopping', { signal })
    if (service === null) {
      closeLogsAndExit(0)
      return
    }
    const limitMs = signals === 1 ? (service.stopLimitMs ?? STOP_LIMIT_MS) : EXPEDITED_STOP_MS
    clock.after(limitMs, () => fail('The graceful stop timed out: exiting without it.', 1))
    service.stop().then(() => closeLogsAndExit(0), failed('LMQ7006: Stop failed', 1))
  }

  // A closed console (terminal, `tee`) does not end a server.
  for (const stream of [process.stdout, process.stderr]) {
    stream.off('error', exitOnOutputError)
    stream.on('error', () => {})
  }
  const received = new Map(
    [...SIGNALS, ...(hasTerminal() ? ['SIGHUP'] : [])].map(name => [name, 0])
  )
  // A terminal or systemd sends the signal to both processes. That counts once and does not
  // expedite the stop.
  const onSignal = (signal: string, count: number): void => {
    if (count <= (received.get(signal) ?? count)) return
    received.set(signal, count)
    stop(signal)
  }
  for (const signal of received.keys()) {
    let count = 0
    process.on(signal, () => onSignal(signal, ++count))
  }
  supervisor?.onSignal(onSignal)
  process.on('uncaughtExceptionMonitor', error => {
    logger.error('LMQ7007: Uncaught exception, exiting', { error })
    logging.writeNow()
  })
  await start(fail).then(
    started => {
      service = started
      console.log(started.startupLine)
      for (const log of started.logs ?? [logger])
        log.info(started.startupLine, { pid: process.pid })
    },
    failed('LMQ7008: Start failed', failureStatus)
  )
}

/** Formats an error as a human-readable sentence. */
export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const { code, syscall, port } = error as NodeJS.ErrnoException & { port?: number }
  if (code === 'EADDRINUSE' && syscall === 'listen')
    return `Port ${port} is in use by another program${settingHint(port)}.`
  if (code === 'EADDRNOTAVAIL' && syscall === 'listen')
    return `This machine has no such address: ${error.message}${settingHint(port)}.`
  if (code === 'EACCES' && syscall === 'listen')
    return `No permission to listen on port ${port}${settingHint(port)}.`
  const isDenied = code === 'EACCES' || code === 'EPERM'
  const problem = fileProblem(error, isDenied ? permissionHint : settingHint)
  return problem === null ? error.message : `${problem}.`
}

function settingHint(portOrPath: number | string | undefined): string {
  const setting = settingOf(portOrPath)
  return setting === null ? '' : `: set another ${setting}`
}

/** Never advises another directory for a store: an empty broker would start there. */
function permissionHint(path: string | undefined): string {
  const setting = settingOf(path)
  if (setting !== 'storePathRootDir') return settingHint(path)
  return `: ${chownAdvice(pathOf(setting)!)}`
}
