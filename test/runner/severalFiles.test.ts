// tier: thorough (starts many processes)
import { fork } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'

const PROGRAM = fileURLToPath(new URL('severalFiles.js', import.meta.url))

/** Returns a test file whose second case reports whether the first one is still running. */
const fileWith = (setUp: string): string => `
  import t from '${import.meta.resolve('tap')}'
  ${setUp}
  let isRunning = false
  t.test('first', async () => {
    isRunning = true
    await new Promise(resolve => setTimeout(resolve, 50))
    isRunning = false
  })
  t.test('second', async t => t.pass(isRunning ? 'concurrent' : 'serial'))`

/** Runs the files in one process. Resolves to its report, and the number of finished files. */
async function run(t: Test, files: Record<string, string>): Promise<[string, number]> {
  const directory = t.testdir(files)
  const child = fork(PROGRAM, { env: { ...process.env, TAP_TIMEOUT: '60' }, silent: true })
  const names = Object.keys(files)
  let done = 0
  const next = (): unknown =>
    done === names.length
      ? child.disconnect()
      : child.send({ url: pathToFileURL(join(directory, names[done]!)).href, directory })
  child.on('message', (message: { done?: string }) => {
    // tap sends messages too.
    if (message.done === undefined) return
    done += 1
    next()
  })
  next()
  return [await text(child.stdout!), done]
}

t.test('a file with concurrent cases leaves those of the next file serial', async t => {
  const [report] = await run(t, { 'a.mjs': fileWith('t.jobs = 2'), 'b.mjs': fileWith('') })
  t.strictSame(report.match(/(?<=ok 1 - )(concurrent|serial)/g), ['concurrent', 'serial'])
})

t.test('a process whose root test has ended takes no further file', async t => {
  const failing = fileWith("t.before(() => Promise.reject(new Error('no server')))")
  const [report, done] = await run(t, { 'a.mjs': failing, 'b.mjs': fileWith('') })
  t.match(report, /not ok .*no server/)
  t.equal(done, 0)
})
