import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, existsSync, fstatSync, openSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { isListening, type Platform, pause } from '../../platform/index.ts'
import { brokerOf } from '../processList.ts'
import { writeCopy } from './configCopy.ts'
import type { Member } from './layout.ts'

const POLL_MS = 50
/** Timeout for a start, ms: a broker replays its log before it opens its port. */
const START_TIMEOUT_MS = 120_000
/** Timeout for a stop, ms; `shutdownGraceSeconds` of a leader is 35. */
const STOP_TIMEOUT_MS = 50_000

/** Starts, finds and stops the cluster's processes by their pid files. */
export class Processes {
  readonly #root: string
  readonly #platform: Platform

  constructor(root: string, platform: Platform) {
    this.#root = root
    this.#platform = platform
  }

  /** Returns the process id of a running member, or null. Ignores pid files of dead processes. */
  async pid(member: Member): Promise<number | null> {
    const { disk } = this.#platform
    if (!(await disk.exists(member.pidFile))) return null
    const pid = Number((await disk.readFile(member.pidFile)).toString('ascii').trim())
    return Number.isInteger(pid) && isOurs(pid, member) ? pid : null
  }

  /**
   * Starts a member and resolves once its port accepts connections.
   * @throws Error if a port is in use or the process exits.
   */
  async start(member: Member): Promise<void> {
    const { disk } = this.#platform
    for (const port of member.ports) {
      if (await this.isListening(port)) {
        throw new Error(
          `Port ${port}, which ${member.name} needs, is in use by another program. ` +
            'Stop that one, or move this cluster: PORT_OFFSET=1000 scripts/fast-try.sh'
        )
      }
    }
    for (const file of [member.pidFile, member.outputFile]) await disk.makeDirectory(dirname(file))
    await disk.makeDirectory(member.logDirectory)
    await writeCopy(member.config, disk)
    const output = openSync(member.outputFile, 'a')
    const earlierBytes = fstatSync(output).size
    const [program = '', ...rest] = member.command
    const child = spawn(join(this.#root, 'bin', program), rest, {
      detached: true,
      stdio: ['ignore', output, output],
      env: { ...process.env, ROCKETMQ_HOME: this.#root, LEDGERMQ_LOG_DIR: member.logDirectory }
    })
    closeSync(output)
    child.unref()
    await disk.writeFileAtomic(member.pidFile, Buffer.from(`${child.pid}\n`))
    await this.#waitUntilServing(child, member, earlierBytes)
  }

  /** Returns the last output of a member that has exited, or null while it is running. */
  async lastOutput(member: Member): Promise<string | null> {
    return (await this.pid(member)) === null ? lastLines(member) : null
  }

  /**
   * Stops the member with SIGTERM and resolves once it has exited. Returns false if it was not
   * running.
   */
  async stop(member: Member): Promise<boolean> {
    return this.#end(member, 'SIGTERM')
  }

  /** Kills the member with SIGKILL; it is not restarted. Returns false if it was not running. */
  async kill(member: Member): Promise<boolean> {
    return this.#end(member, 'SIGKILL')
  }

  /** Returns the process id of a running broker, which its supervisor started, or null. */
  async brokerPid(member: Member): Promise<number | null> {
    const pid = await this.pid(member)
    return pid === null ? null : brokerOf(pid)
  }

  /** Whether anything on this host accepts connections on the port. */
  isListening(port: number): Promise<boolean> {
    return isListening(this.#platform.network, '127.0.0.1', port)
  }

  /** `earlierBytes` of the output file are from earlier starts. */
  async #waitUntilServing(
    child: ChildProcess,
    member: Member,
    earlierBytes: number
  ): Promise<void> {
    const { clock } = this.#platform
    let ended: string | null = null
    child.once('error', error => {
      ended = error.message
    })
    child.once('exit', (code, signal) => {
      ended = signal === null ? `it exited with status ${code}` : `it was killed by ${signal}`
    })
    const deadlineMs = clock.monotonicMs() + START_TIMEOUT_MS
    for (;;) {
      if (ended !== null) {
        throw new Error(`${member.name} did not start: ${ended}.\n${lastLines(member)}`)
      }
      const isServing =
        member.startupText === undefined
          ? await this.isListening(member.port)
          : readFileSync(member.outputFile).includes(member.startupText, earlierBytes)
      if (isServing) return
      if (clock.monotonicMs() > deadlineMs) {
        throw new Error(
          `${member.name} is not listening on port ${member.port} after ${START_TIMEOUT_MS / 1000} s. ` +
            `Its output is in ${member.outputFile}`
        )
      }
      await pause(clock, POLL_MS)
    }
  }

  async #end(member: Member, signal: 'SIGTERM' | 'SIGKILL'): Promise<boolean> {
    const pid = await this.pid(member)
    if (pid === null) {
      await this.#platform.disk.remove(member.pidFile)
      return false
    }
    process.kill(pid, signal)
    // A suspended process (SIGSTOP) would not receive SIGTERM.
    if (signal === 'SIGTERM') process.kill(pid, 'SIGCONT')
    const { clock } = this.#platform
    const deadlineMs = clock.monotonicMs() + STOP_TIMEOUT_MS
    while (isOurs(pid, member)) {
      if (clock.monotonicMs() > deadlineMs) process.kill(pid, 'SIGKILL')
      await pause(clock, POLL_MS)
    }
    // The main thread exits first; a thread blocked on disk I/O keeps the ports open.
    const probe = () => Promise.all(member.ports.map(port => this.isListening(port)))
    while ((await probe()).includes(true) && clock.monotonicMs() < deadlineMs)
      await pause(clock, POLL_MS)
    await this.#platform.disk.remove(member.pidFile)
    return true
  }
}

/** Whether the process is alive and is the member, not another process that reused its pid. */
function isOurs(pid: number, member: Member): boolean {
  try {
    process.kill(pid, 0)
  } catch {
    return false
  }
  let commandLine: string
  let state: string
  try {
    commandLine = readFileSync(`/proc/${pid}/cmdline`, 'utf8')
    state = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.[0] ?? ''
  } catch (error) {
    // Without /proc only the pid can be checked.
    return !existsSync('/proc/self') || (error as NodeJS.ErrnoException).code !== 'ENOENT'
  }
  // A dying process loses its command line before its ports; a zombie has lost both.
  if (commandLine === '') return state !== 'Z' && state !== 'X'
  return commandLine.includes(member.config.file)
}

function lastLines(member: Member): string {
  try {
    return readFileSync(member.outputFile, 'utf8').trimEnd().split('\n').slice(-5).join('\n')
  } catch {
    return `See ${member.outputFile}`
  }
}
