// tier: default
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import t from 'tap'
import { START_CONTEXT_VARIABLE } from '../../src/platform/process/supervision.ts'

t.test('a broker ends if it lost its supervisor while it was loading', async t => {
  const url = new URL('../../src/platform/process/supervision.js', import.meta.url)
  const script = `
    process.once('disconnect', async () => (await import('${url.href}')).findSupervisor())
    process.disconnect()`
  const child = spawn(process.execPath, ['-e', script], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    env: { ...process.env, [START_CONTEXT_VARIABLE]: '{}' }
  })
  t.strictSame(await once(child, 'exit'), [null, 'SIGKILL'])
})
