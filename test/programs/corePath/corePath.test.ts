// tier: thorough (waits for a leader's periodic work)
import { execFile } from 'node:child_process'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'

const SEND_FILES_MAX = 130

t.setTimeout(600_000)

t.test('a plain send or pull runs no code of a feature', async t => {
  // Coverage counts only what is loaded after its start, so this needs a process of its own.
  const main = fileURLToPath(new URL('./main.js', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [main])
  t.match(stdout, /sendPath\.ts.*pullPath\.ts/s, 'both paths were counted')
  t.strictSame(stdout.match(/\S+(?= {2}FEATURE)/g), null)
  const files = Number(/^send: (\d+) files/m.exec(stdout)?.[1])
  t.ok(files <= SEND_FILES_MAX, `a send runs ${files} files`)
})
