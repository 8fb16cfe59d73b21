import { readdirSync, readFileSync } from 'node:fs'
import process from 'node:process'

/** A process whose cost is reported under a name. */
export interface Watched {
  name: string
  pid: string
}

/** From `name=pid` words, and this process, or another one that loads, as `load`. */
export function watchedProcesses(
  words: readonly string[],
  loadPid = String(process.pid)
): Watched[] {
  const watched = words.map(word => {
    const [name = '', pid = ''] = word.split('=')
    return { name, pid }
  })
  return [...watched, { name: 'load', pid: loadPid }]
}

/** Clock ticks a second of /proc (USER_HZ), the same on every Linux. */
const TICKS_PER_SECOND = 100

/** User and system CPU time of a process so far, in seconds. Linux only. */
export function cpuSeconds(pid: string): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

/** CPU time of a process's current threads so far, in ns. It is exact, for short intervals. Linux only. */
export function cpuNanos(pid: string): number {
  let nanos = 0
  for (const thread of readdirSync(`/proc/${pid}/task`))
    nanos += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10)
  return nanos
}

/** Resident memory in MiB. Linux only. */
export function residentMb(pid: string): number {
  return memoryMb(pid, 'VmRSS')
}

/** Returns the part of it that belongs to no file. The kernel takes back the others' pages when it needs memory. */
export function anonymousMb(pid: string): number {
  return memoryMb(pid, 'RssAnon')
}

/** The most resident memory that it has had, in MiB. Linux only. */
export function peakMb(pid: string): number {
  return memoryMb(pid, 'VmHWM')
}

function memoryMb(pid: string, field: string): number {
  const line = readFileSync(`/proc/${pid}/status`, 'utf8').match(`${field}:\\s+(\\d+) kB`)
  return Math.round(Number(line?.[1] ?? 0) / 1024)
}

/** CPU time of each so far. */
export function cpuOf(watched: readonly Watched[]): number[] {
  return watched.map(({ pid }) => cpuSeconds(pid))
}

/** Returns what each process has used since `before` for each message, and its memory. */
export function costs(
  watched: readonly Watched[],
  before: readonly number[],
  messages: number
): Record<'cpuMicrosPerMessage' | 'residentMb' | 'anonymousMb', Record<string, number>> {
  return {
    cpuMicrosPerMessage: Object.fromEntries(
      watched.map(({ name, pid }, i) => [
        name,
        Math.round(((cpuSeconds(pid) - before[i]!) * 1e8) / messages) / 100
      ])
    ),
    residentMb: Object.fromEntries(watched.map(({ name, pid }) => [name, residentMb(pid)])),
    anonymousMb: Object.fromEntries(watched.map(({ name, pid }) => [name, anonymousMb(pid)]))
  }
}

const REST_CHECK_MS = 2_000
const REST_SHARE = 0.1
/** Longer than the pause between two checkpoints may be. */
const REST_CHECKS = 18
const REST_ROUNDS_MAX = 150

/**
 * Creating and syncing the files of ten thousand queues takes a while, and starts some time after
 * the messages arrive. Resolves after `count` checks, two seconds apart, with little CPU time.
 */
export async function rested(pid: string, count = REST_CHECKS): Promise<void> {
  const checks = [cpuSeconds(pid)]
  for (let left = REST_ROUNDS_MAX; left > 0; left--) {
    await new Promise(resolve => setTimeout(resolve, REST_CHECK_MS))
    checks.push(cpuSeconds(pid))
    if (checks.length <= count) continue
    const spent = checks.at(-1)! - checks.shift()!
    if (spent * 1_000 < count * REST_CHECK_MS * REST_SHARE) return
  }
}
