// tier: default; needs: disk
import { spawnSync } from 'node:child_process'
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync
} from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { Logging } from '../../src/platform/index.ts'
import { LogWriter } from '../../src/platform/logging/logWriter.ts'

const WAIT_MS = 120_000

async function until(holds: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + WAIT_MS
  while (!holds()) {
    if (performance.now() > deadlineMs) throw new Error('waited in vain')
    await new Promise(resolve => setTimeout(resolve, 5))
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

t.test('no control character reaches a log, and JSON lines keep their values', async t => {
  const directory = t.testdir()
  const text = 'a\x1b[31m\x7f\x9b\u202e\u2028\r\nb'
  for (const format of ['text', 'json'] as const) {
    const logging = new Logging({ directory, level: 'info', console: false, format })
    logging.logger(format).info(text, { text, list: [text], error: new Error(text) })
    logging.lineFiles(format)('-lines', JSON.stringify({ text }))
    await logging.close()
  }
  const lineOf = (name: string): string => textOf(join(directory, `${name}.log`)).trimEnd()
  for (const name of ['text', 'json', 'text-lines']) t.match(lineOf(name), /^[ -~]+$/)
  t.has(JSON.parse(lineOf('json')), { message: text, text, list: [text] })
  t.strictSame(JSON.parse(lineOf('text-lines')), { text })
})

t.test('an event is one line with its fields, below the level it is none', async t => {
  const directory = t.testdir()
  const logging = new Logging({ directory, level: 'info', console: false })
  const logger = logging.logger('broker')
  logger.debug('not seen')
  logger.info('role changed', { term: 4, role: 'leader', remark: 'two\nlines', nothing: null })
  logger.error('broken', { error: new Error('why') })
  await logging.close()
  const lines = readFileSync(join(directory, 'broker.log'), 'utf8').trimEnd().split('\n')
  t.equal(lines.length, 2)
  t.match(
    lines[0],
    /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} INFO broker - role changed term=4 role=leader remark="two\\nlines" nothing=null$/
  )
  t.match(lines[1], /ERROR broker - broken error="Error: why\\n/)
})

t.test('for collectors of logs an event is an object in a line', async t => {
  const directory = t.testdir()
  const logging = new Logging({ directory, level: 'info', console: false, format: 'json' })
  const fields = { term: 4, remark: 'two\nlines', level: 'mine', error: new Error('why') }
  logging.logger('broker').info('role changed', fields)
  await logging.close()
  const line = readFileSync(join(directory, 'broker.log'), 'utf8').trimEnd()
  t.match(JSON.parse(line), {
    time: /^\d{4}-\d\d-\d\dT.*Z$/,
    level: 'info',
    logger: 'broker',
    message: 'role changed',
    term: 4,
    remark: 'two\nlines',
    error: /^Error: why\n/
  })
})

t.test('files are rotated by size and only a limited number are kept', async t => {
  const directory = t.testdir()
  const logging = new Logging({
    directory,
    level: 'info',
    console: false,
    fileBytesMax: 2000,
    filesMax: 2
  })
  const logger = logging.logger('store')
  const event = 'x'.repeat(100)
  const written = 200 * event.length
  for (let i = 0; i < 200; i += 1) {
    logger.info(event)
    await new Promise<void>(resolve => setTimeout(resolve, 1))
  }
  await logging.close()
  const files = readdirSync(directory)
  t.ok(files.length <= 2, `${files.length} files`)
  t.ok(files.includes('store1.log'), 'one was set aside')
  const kept = files.reduce((sum, file) => sum + statSync(join(directory, file)).size, 0)
  t.ok(kept < written, `${kept} of more than ${written} bytes are kept`)
})

t.test('the log goes on in a new file when somebody else took the old one away', async t => {
  const directory = join(t.testdir(), 'logs')
  const logging = new Logging({ directory, level: 'info', console: false })
  const logger = logging.logger('broker')
  const path = join(directory, 'broker.log')
  const expectedText = async (text: string, file = path): Promise<void> => {
    logger.info(text)
    await until(() => textOf(file).includes(text))
  }
  await expectedText('before')
  renameSync(path, join(directory, 'broker.log-20261222'))
  await expectedText('renamed')
  t.notMatch(textOf(path), 'before')
  rmSync(path)
  await expectedText('removed')
  truncateSync(path)
  await expectedText('emptied')
  t.notMatch(textOf(path), /\0|removed/, 'as logrotate does with copytruncate')
  rmSync(directory, { recursive: true })
  await expectedText('without its directory')
  await logging.close()
})

t.test('logging survives an error: lines logged meanwhile are written afterwards', async t => {
  const parent = t.testdir()
  const directory = join(parent, 'logs')
  writeFileSync(directory, 'in the way')
  const logging = new Logging({ directory, level: 'info', console: false })
  const logger = logging.logger('broker')
  logger.info('first')
  await new Promise(resolve => setTimeout(resolve, 50))
  logger.info('second')
  rmSync(directory)
  await until(() => /first\n.*second\n/.test(textOf(join(directory, 'broker.log'))))
  await logging.close()
})

t.test('a disk that is full for a while', async t => {
  let written = ''
  let freeBytes = 10
  const troubles: (string | undefined)[] = []
  const writer = new LogWriter(
    {
      append: bytes => {
        const taken = Math.min(freeBytes, bytes.length)
        freeBytes -= taken
        written += bytes.subarray(0, taken)
        if (taken > 0) return Promise.resolve(taken)
        return Promise.reject(Object.assign(new Error('no space left'), { code: 'ENOSPC' }))
      },
      close: () => Promise.resolve()
    },
    { droppedLine: count => `${count} left out`, onError: error => troubles.push(error?.message) }
  )
  writer.write('12345678901234567890')
  await until(() => troubles.length === 1)
  const line = 'x'.repeat(1023)
  for (let i = 0; i < 2000; i += 1) writer.write(line)
  freeBytes = Number.POSITIVE_INFINITY
  await until(() => written.endsWith('left out\n'))
  await writer.close()
  t.strictSame(troubles, ['no space left', undefined], 'told once, and that it is over')
  const lines = written.trimEnd().split('\n')
  t.equal(lines[0], '12345678901234567890', 'no line is torn')
  const kept = lines.filter(one => one === line).length
  t.equal(lines.at(-1), `${2000 - kept} left out`)
  t.ok(kept > 1000 && kept < 1100, `${kept} lines waited in 1 MiB`)
})

t.test('a target that hangs does not keep the process', async t => {
  const directory = t.testdir()
  const logging = new Logging({ directory, level: 'info', console: false })
  // Opening a pipe for writing waits for a reader.
  const path = join(directory, 'broker.log')
  spawnSync('mkfifo', [path])
  logging.logger('broker').info('nobody reads')
  await logging.close()
  t.match(await readFile(path, 'utf8'), 'nobody reads', 'what waited is not lost')
})

t.test('/dev/null as the directory keeps the log out of files', t => {
  const program = `
    const { Logging } = await import('./build/src/platform/index.js')
    const logging = new Logging({ directory: '/dev/null', level: 'info', console: true })
    logging.logger('broker').info('an event')
    await logging.close()`
  const argv = ['--input-type=module', '-e', program]
  const { stdout, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8' })
  t.match(stdout, /^.* an event\n$/, 'one line, without a warning of /dev/null')
  t.equal(stderr, '')
  t.end()
})

t.test('a process that dies in this event loop tick has logged why', async t => {
  const directory = t.testdir()
  const logging = new Logging({ directory, level: 'info', console: false })
  mkdirSync(directory, { recursive: true })
  logging.logger('broker').error('last words')
  logging.writeNow()
  t.match(textOf(join(directory, 'broker.log')), 'last words')
  await logging.close()
})
