import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

export const MEMORY_MIB = 512
export const STALL_MS_MAX = 100
/** Exit status of a child that has printed its findings. */
export const HAS_FINDINGS = 3
/** What bin/heap-options.sh gives a broker with that memory. */
const HEAP_OPTIONS = ['--max-semi-space-size=32', `--max-old-space-size=${(MEMORY_MIB * 3) / 4}`]
/** CPU time beyond the budget after which the kernel ends a parser that never returns. */
const GRACE_SECONDS = 30

export interface Job {
  readonly target: string
  /** URL of the module that exports the target's `parsers`. */
  readonly module: string
  /** The only parser to run; '' for all. */
  readonly parser: string
  /** Seed of the first input. Each further input has the next one. */
  readonly seed: number
  /** The run ends after this much CPU time, or after this many inputs. */
  readonly seconds: number
  readonly inputs: number
}

export function replayCommand(target: string, parser: string, seed: number | string): string {
  return `scripts/suite.sh fuzz-parsers --only ${target} --parser ${parser} --seed ${seed} --inputs 1`
}

/**
 * Runs a target in a process of its own, and resolves to whether it passed. On Linux, `ulimit -d`
 * caps all private writable memory, so buffers count as well as the heap. It needs no root.
 */
export async function runCapped(job: Job, print: (line: string) => void): Promise<boolean> {
  const folder = mkdtempSync(join(tmpdir(), 'ledgermq-fuzz-'))
  const current = join(folder, 'current')
  writeFileSync(current, '')
  const limits = `ulimit -c 0 && ulimit -d ${MEMORY_MIB * 1024} && ulimit -t ${job.seconds + GRACE_SECONDS}`
  const script = fileURLToPath(new URL('./child.js', import.meta.url))
  const node = [process.execPath, ...HEAP_OPTIONS, script, JSON.stringify(job), current]
  const child = spawn('sh', ['-c', `${limits} && exec "$@" 2>&1`, 'sh', ...node], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  createInterface({ input: child.stdout }).on('line', line => print(line))
  const [status, signal] = (await once(child, 'close')) as [number | null, string | null]
  const [parser = '', seed = ''] = readFileSync(current, 'latin1').trim().split(' ')
  rmSync(folder, { recursive: true })
  if (status !== 0 && status !== HAS_FINDINGS) {
    print(`FAILED ${job.target} ${parser}: the process ended with ${signal ?? status}`)
    if (seed !== '') print(`  ${replayCommand(job.target, parser, seed)}`)
  }
  return status === 0
}
