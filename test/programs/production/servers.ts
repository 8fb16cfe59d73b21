/** Starts the servers of a run, on the production cluster with the chart's memory limits. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { memoryLimitOf, type Role } from './definition.ts'
import { CGROUP, IS_PRODUCTION } from './environment.ts'
import { MemoryLimits } from './memory.ts'

const limits = new MemoryLimits(CGROUP)

/** Starts a command line. A server keeps its name, and its cgroup, through restarts. */
export function spawnServer(
  name: string,
  role: Role,
  argv: readonly string[],
  options: SpawnOptions
): ChildProcess {
  const start = (prefix: readonly string[]): ChildProcess => {
    const [program, ...args] = [...prefix, ...argv]
    return spawn(program!, args, options)
  }
  return IS_PRODUCTION ? limits.start(name, memoryLimitOf(role), start) : start([])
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
