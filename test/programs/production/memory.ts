/** Memory limits for servers (Linux). The page cache does not count, as the kernel reclaims it. */
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../operating/machines.ts'

const MOUNT = '/sys/fs/cgroup'
const SAMPLE_MS = 250
const MIB = 2 ** 20

/**
 * Creates a memory cgroup beneath that of this process, and returns its folder. Returns null if
 * that is not permitted, or if version 2 does not pass the memory controller down to it.
 */
export function createCgroup(): string | null {
  const own = textOf('/proc/self/cgroup')
  const v1 = /^\d+:memory:(.*)/m.exec(own)?.[1]
  const parent = v1 === undefined ? (/^0::(.*)/m.exec(own)?.[1] ?? '') : `memory${v1}`
  const folder = join(MOUNT, parent, `ledgermq-${randomUUID()}`)
  try {
    mkdirSync(folder)
    if (v1 === undefined)
      writeFileSync(join(folder, 'cgroup.subtree_control'), '+memory', { flag: 'r+' })
    return folder
  } catch {
    if (existsSync(folder)) rmdirSync(folder)
    return null
  }
}

/** Removes a cgroup and its children once their processes have exited. */
export async function removeCgroup(folder: string): Promise<void> {
  await until(`the removal of ${folder}`, async () => {
    for (const entry of readdirSync(folder, { withFileTypes: true }))
      if (entry.isDirectory()) rmdirSync(join(folder, entry.name))
    rmdirSync(folder)
    return true
  })
}

interface Server {
  readonly limitBytes: number
  peakBytes: number
  /** Node.js derives the limit of its heap from that of the cgroup, and can reach it first. */
  hasFilledHeap?: true
}

/** Limits each server, together with its child processes, and records which reach their limits. */
export class MemoryLimits {
  readonly #cgroup: string | null
  readonly #servers = new Map<string, Server>()

  /** Without a cgroup, nothing stops a server at its limit, and a short peak can go unnoticed. */
  constructor(cgroup: string | null) {
    this.#cgroup = cgroup
  }

  /** Starts a server, or restarts it. `start` must put `prefix` before its command line. */
  start(name: string, limitBytes: number, start: (prefix: string[]) => ChildProcess): ChildProcess {
    const server = this.#servers.get(name) ?? { limitBytes, peakBytes: 0 }
    this.#servers.set(name, server)
    const child = start(this.#cgroup === null ? [] : enter(join(this.#cgroup, name), limitBytes))
    const sampler = setInterval(() => {
      server.peakBytes = Math.max(server.peakBytes, residentBytes(String(child.pid)))
    }, SAMPLE_MS).unref()
    child.stderr?.on('data', (text: Buffer | string) => {
      if (text.includes('heap out of memory')) server.hasFilledHeap = true
    })
    return child.once('exit', () => clearInterval(sampler))
  }

  /** Throws if a server has ever reached its limit, even if its supervisor has restarted it. */
  check(): void {
    for (const [name, { limitBytes, peakBytes, hasFilledHeap }] of this.#servers)
      if (peakBytes >= limitBytes || hasFilledHeap || this.#wasKilled(name))
        throw new Error(`${name} has reached its memory limit of ${limitBytes / MIB} MiB`)
  }

  /** Returns a line with each server's peak and limit. */
  summary(): string {
    const peaks = [...this.#servers].map(
      ([name, each]) => `${name} ${Math.round(each.peakBytes / MIB)}/${each.limitBytes / MIB}`
    )
    return `peak MiB, ${this.#cgroup === null ? 'without' : 'in'} cgroups: ${peaks.join(', ')}`
  }

  #wasKilled(name: string): boolean {
    const cgroup = this.#cgroup
    if (cgroup === null) return false
    const files = ['memory.oom_control', 'memory.events']
    return files.some(file => /^oom_kill [1-9]/m.test(textOf(join(cgroup, name, file))))
  }
}

/** Creates a cgroup without swap, and returns the words that run a command in it. */
function enter(folder: string, limitBytes: number): string[] {
  mkdirSync(folder, { recursive: true })
  const v1 = { 'memory.limit_in_bytes': limitBytes, 'memory.swappiness': 0 }
  const v2 = { 'memory.max': limitBytes, 'memory.swap.max': 0 }
  for (const [file, value] of Object.entries({ ...v1, ...v2 }))
    if (existsSync(join(folder, file))) writeFileSync(join(folder, file), String(value))
  return ['sh', '-c', 'echo $$ >"$0" && exec "$@"', join(folder, 'cgroup.procs')]
}

/** Returns the anonymous resident memory of a process and its descendants. */
function residentBytes(pid: string): number {
  const own = 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(textOf(`/proc/${pid}/status`))?.[1] ?? 0)
  const children: string[] = textOf(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? []
  return children.reduce((sum, child) => sum + residentBytes(child), own)
}

/** Returns '' if the file is missing: its process may just have exited. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
