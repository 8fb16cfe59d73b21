// tier: thorough (starts many processes)
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { Program } from './programs.ts'

const src = new URL('../../src', import.meta.url).href

/** A server whose start is this, as a process of its own. `fail`, `logger`, `open`, `spawnSync` and `stopped` are at hand. */
function server(t: Test, start: string): Program {
  const code = `
    import { spawnSync } from 'node:child_process'
    import { open } from 'node:fs'
    import { createRealPlatform, Logging } from ${JSON.stringify(`${src}/platform/index.js`)}
    import { main, serve } from ${JSON.stringify(`${src}/launch/startup/lifetime.js`)}
    const logging = new Logging({ directory: process.env.LEDGERMQ_LOG_DIR, level: 'info', console: true })
    const { clock } = createRealPlatform()
    const logger = logging.logger('server')
    const stopped = () => Promise.resolve()
    setInterval(() => {}, 1000)
    await main(() => serve({ clock, logging, logger, failureStatus: 253 }, async fail => { ${start} }))`
  t.testdir()
  return new Program(t, process.execPath, ['--input-type=module', '-e', code])
}

function logOf(t: Test): string {
  return readFileSync(join(t.testdirName, 'logs', 'server.log'), 'utf8')
}

t.test(
  'SIGHUP does not end a server without a terminal, as nohup and logrotate have it',
  async t => {
    const program = server(t, `return { startupLine: 'it serves', stop: stopped }`)
    await program.says(/it serves pid/)
    program.child.kill('SIGHUP')
    await new Promise(resolve => setTimeout(resolve, 200))
    t.equal(program.child.signalCode, null)
    program.child.kill('SIGTERM')
    t.match(await program.ended, { status: 0, signal: null })
    t.match(logOf(t), /Signal received, stopping signal=SIGTERM/)
  }
)

t.test('a signal ends a start that takes long', async t => {
  const program = server(t, `logger.info('it begins'); await new Promise(() => {})`)
  await program.says(/it begins/)
  program.child.kill('SIGTERM')
  t.match(await program.ended, { status: 0, signal: null })
})

t.test('a stop that never ends is cut short', async t => {
  const stop = `{ startupLine: 'it serves', stopLimitMs: 100, stop: () => new Promise(() => {}) }`
  const program = server(t, `return ${stop}`)
  await program.says(/it serves pid/)
  program.child.kill('SIGTERM')
  t.match(await program.ended, { status: 1, stderr: /The graceful stop timed out/ })
})

t.test('a server that cannot go on ends, though a disk hangs', async t => {
  const program = server(
    t,
    `// Opening a pipe waits for the other side.
     const pipe = process.env.HOME + '/pipe'
     spawnSync('mkfifo', [pipe])
     open(pipe, 'r', () => {})
     setTimeout(() => fail('no disk', 255))
     return { startupLine: 'it serves', stop: stopped }`
  )
  t.match(await program.ended, { signal: 'SIGKILL', stderr: 'no disk\n' })
})

t.test('the log states why a process exited: a failed start, or a bug', async t => {
  const rejected = server(t, `throw new Error('unknown setting')`)
  t.match(await rejected.ended, { status: 253, stderr: 'unknown setting\n' })
  t.match(logOf(t), /ERROR server - LMQ7008: Start failed reason="unknown setting"/)
  const faulty = server(
    t,
    `setTimeout(() => { throw new Error('a fault') }); return { startupLine: 'it serves', stop: stopped }`
  )
  t.match(await faulty.ended, { status: 1, stderr: /a fault/ })
  t.match(
    logOf(t),
    /it serves.*\n.*ERROR server - LMQ7007: Uncaught exception, exiting error="Error: a fault/
  )
})
