import { spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const PROGRAM = fileURLToPath(new URL('../differential/main.js', import.meta.url))

/**
 * Runs the differential test, and reports each seed that has failed or run to its end. Resolves to
 * the reason if it cannot run here, otherwise to null. Rejects if it fails without a failing seed.
 */
export async function runDifferential(
  release: string,
  argv: readonly string[],
  onSeed: (seed: number, violation: string | null) => void,
  signal?: AbortSignal
): Promise<string | null> {
  const child = spawn(process.execPath, [PROGRAM, '--release', release, ...argv], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  // It then stops its servers, and reports.
  const stop = (): boolean => child.kill('SIGTERM')
  signal?.addEventListener('abort', stop)
  const closed = once(child, 'close')
  const failed = new Set<number>()
  let skipped: string | null = null
  for await (const line of createInterface({ input: child.stdout })) {
    skipped ??= /^ok .* # SKIP (.*)/.exec(line)?.[1] ?? null
    const [, passed] = /^# seed (\d+) passed/.exec(line) ?? []
    const [, seed, violation] = /^# UNLISTED seed (\d+), (.*)/.exec(line) ?? []
    if (passed !== undefined) onSeed(Number(passed), null)
    if (violation === undefined || failed.has(Number(seed))) continue
    failed.add(Number(seed))
    onSeed(Number(seed), violation)
  }
  const [status] = await closed
  signal?.removeEventListener('abort', stop)
  if (status !== 0 && failed.size === 0 && signal?.aborted !== true)
    throw new Error(`The differential test ended with ${status}.`)
  return skipped
}
