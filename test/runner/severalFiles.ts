import process from 'node:process'
import t from 'tap'

/**
 * Runs test files one after the other in one process: loading tap and the sources takes longer than
 * most files do. Receives their URLs from `runTests.ts` and reports when each is done.
 */

export interface Task {
  readonly url: string
  /** Prefix of the paths of its test directories. */
  readonly directory: string
}

const LIMIT_MS = Number(process.env['TAP_TIMEOUT']) * 1000
/** Time for a process to end by itself after its last file, ms. */
const LINGER_MS = 10_000

/** Teardowns outside of a file's tests. They run after that file: tap would end the process. */
const teardowns: (() => unknown)[] = []
t.teardown = t.after = teardown => {
  teardowns.push(teardown)
}

process.on('message', ({ url, directory }: Task) => {
  t.testdirName = directory
  void run(url)
})

// A timer or socket that some test left behind must not hold up the run.
process.once('disconnect', () => {
  t.end()
  setTimeout(() => process.exit(), LINGER_MS).unref()
})

async function run(file: string): Promise<void> {
  t.comment(file)
  t.setTimeout(LIMIT_MS)
  // An earlier file may have raised it. Most files' cases share servers, and must not overlap.
  t.jobs = 1
  try {
    await import(file)
  } catch (error) {
    t.error(error, `${file} cannot be loaded`)
  }
  while (!t.idle) await new Promise(resolve => t.once('idle', resolve))
  for (const teardown of teardowns.splice(0).reverse()) await teardown()
  // A failed `t.before` ends the root test, which would then drop the cases of later files.
  if (t.results !== undefined) process.exit(1)
  // tap released it with the first output. It keeps the process alive until the next file starts.
  process.channel?.ref()
  process.send!({ done: file })
}
