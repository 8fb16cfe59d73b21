// tier: default
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import type { Task } from './severalFiles.ts'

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

t.test('a file with concurrent cases leaves those of the next file serial', async t => {
  const files = { 'a.mjs': fileWith('t.jobs = 2'), 'b.mjs': fileWith('') }
  const directory = t.testdir(files)
  const child = fork(PROGRAM, { env: { ...process.env, TAP_TIMEOUT: '60' }, silent: true })
  const report = text(child.stdout!)
  for (const name of Object.keys(files)) {
    child.send({ url: pathToFileURL(join(directory, name)).href, directory } satisfies Task)
    // tap sends messages too.
    while ((await once(child, 'message'))[0].done === undefined);
  }
  child.disconnect()
  t.strictSame((await report).match(/(?<=ok 1 - )(concurrent|serial)/g), ['concurrent', 'serial'])
})
