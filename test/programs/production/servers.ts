/** Starts the servers of a run, on the production cluster with the chart's memory limits. */
import type { ChildProcess } from 'node:child_process'
import process from 'node:process'
import { Launcher, type Variables } from '../../helpers/launcher.ts'
import { memoryLimitOf, type Role } from './definition.ts'
import { CGROUP, IS_PRODUCTION } from './environment.ts'
import { MemoryLimits } from './memory.ts'

const limits = new MemoryLimits(CGROUP)

function roleOf(name: string): Role {
  if (name === 'mqtt' || name === 'amqp') return name
  if (name === 'proxy') return 'proxies'
  return name.startsWith('ns') ? 'nameServers' : 'brokers'
}

/** Gives each server a process group, and a memory limit that it keeps through restarts. */
export class LimitedLauncher extends Launcher {
  /** Starts a server under its limit, as `MemoryLimits.start` does. */
  limit = (name: string, start: (prefix: string[]) => ChildProcess): ChildProcess =>
    IS_PRODUCTION ? limits.start(name, memoryLimitOf(roleOf(name)), start) : start([])

  /** Signals all processes of a server, if it runs: a broker has a supervisor. */
  signalGroup(name: string, signal: NodeJS.Signals): void {
    try {
      if (this.isRunning(name)) process.kill(-this.startedPid(name), signal)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error // it has just ended
    }
  }

  /** Kills all processes of these servers at once, and resolves when they have ended. */
  override async kill(...names: string[]): Promise<void> {
    // A broker that is still starting would outlive its supervisor, and write to its store.
    for (const name of names) this.signalGroup(name, 'SIGKILL')
    await Promise.all(names.map(name => this.closed(name)))
  }

  protected override spawn(name: string, program: string, args: string[], env: Variables) {
    return this.limit(name, prefix => {
      const [first, ...rest] = [...prefix, program, ...args]
      // A shared group with a stopped member would get SIGHUP when the shell that began it exits.
      return super.spawn(name, first!, rest, env, true)
    })
  }
}

/** Throws if a server has reached its limit. */
export function checkMemory(): void {
  limits.check()
}

/** Like `checkMemory`, but first prints the peaks as a TAP comment. */
export function reportMemory(): void {
  if (IS_PRODUCTION) console.log(`# ${limits.summary()}`)
  limits.check()
}
