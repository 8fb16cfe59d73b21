/**
 * Checks the examples in the documents: `scripts/suite.sh examples [-- PAGE …]`.
 * `<!-- not run: the reason -->` on the line before a block excludes it.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { findProgram } from '../../helpers/needs.ts'

t.setTimeout(1_800_000)

const WORK = 'build/docs-examples'
/** Keeps the cluster apart from one that the developer runs. */
const PORT_OFFSET = Number(process.env['PORT_OFFSET'] ?? 7_300)
const PORTS = /\b(?:9876|10911|1883|5672|8081)\b/g
const PAGE_TIMEOUT_SECONDS = 90
/** Pages whose shell examples run. Those of other pages need real machines. */
const RUNNABLE = /^docs\/(?:start|guides)\//
/** Programs that examples may use. A page is skipped if one of its programs is not installed. */
const OPTIONAL_PROGRAMS = ['mosquitto_pub', 'mosquitto_sub']
/** A fragment may use names that it does not declare, and the types that follow from them. */
const UNDECLARED_NAME = /^TS(?:2304|2552|2582|2593|18004)$/

/** The names that fragments share, as the first examples of the Node.js guide declare them. */
const PRELUDE = `
import type * as client from 'ledgermq-client'
import type * as zod from 'zod'
declare global {
  const mq: client.Client
  const z: typeof zod.z
  const Orders: client.Topic<{ id: number; total: number }>
  const connect: typeof client.connect
  const topic: typeof client.topic
  const DeadLetter: typeof client.DeadLetter
  const RetryLater: typeof client.RetryLater
  const startCluster: typeof import('ledgermq/testing').startCluster
  const LedgerMQServer: typeof import('ledgermq-nestjs').LedgerMQServer
}`

interface Block {
  readonly page: string
  /** Line of the opening fence. */
  readonly line: number
  readonly language: string
  readonly code: string
}

function blocksOf(page: string): Block[] {
  const text = readFileSync(page, 'utf8')
  const fences = text.matchAll(/(<!-- not run: \S.*-->\s*)?^ *```(\w*)\n([\s\S]*?)^ *```$/gm)
  return [...fences].flatMap(({ 1: mark, 2: language = '', 3: code = '', index }) =>
    mark === undefined
      ? { page, line: text.slice(0, index).split('\n').length, language, code }
      : []
  )
}

const named = process.argv.slice(2)
const pages = ['start', 'guides', 'operating', 'reference', 'internals']
  .flatMap(folder =>
    readdirSync(`docs/${folder}`, { recursive: true, encoding: 'utf8' }).map(
      name => `docs/${folder}/${name}`
    )
  )
  .concat('README.md')
  .filter(page => page.endsWith('.md') && (named.length === 0 || named.includes(page)))

rmSync(WORK, { recursive: true, force: true })
mkdirSync(WORK, { recursive: true })

t.test('TypeScript examples type-check, and JavaScript examples parse', async t => {
  const blocks = pages.flatMap(blocksOf).filter(({ language }) => /^[tj]s$/.test(language))
  for (const [i, { language, code }] of blocks.entries()) {
    const checked = code.replace(/^.*\/\/.*does not compile/gim, '// @ts-expect-error\n$&')
    writeFileSync(`${WORK}/${i}.m${language}`, checked)
  }
  writeFileSync(`${WORK}/prelude.mts`, PRELUDE)
  const compilerOptions = {
    target: 'esnext',
    lib: ['esnext'],
    module: 'nodenext',
    types: ['node'],
    strict: true,
    noImplicitAny: false,
    noEmit: true,
    allowJs: true,
    skipLibCheck: true,
    paths: {
      'ledgermq-client': ['../src/client/package/main.d.ts'],
      'ledgermq-client/admin': ['../src/client/package/admin.d.ts'],
      'ledgermq-client/rocketmq': ['../src/client/package/rocketmq.d.ts'],
      'ledgermq/testing': ['../src/testing/index.d.ts'],
      'ledgermq-nestjs': ['../packages/nestjs/index.d.ts'],
      'ledgermq-fastify': ['../packages/fastify/index.d.ts']
    }
  }
  writeFileSync(`${WORK}/tsconfig.json`, JSON.stringify({ compilerOptions }))
  const tsc = spawnSync('node_modules/.bin/tsc', ['-p', WORK, '--pretty', 'false'], {
    encoding: 'utf8'
  })
  t.ok(tsc.status === 0 || tsc.stdout.includes('error TS'), 'the compiler ran')
  const errors = tsc.stdout.matchAll(/^(?:.*\/(\d+)\.m[tj]s\((\d+),\d+\): )?.*?error (TS\d+).*/gm)
  const problems = [...errors].flatMap(([message, i, line, code = '']) => {
    const block = blocks[Number(i)]
    if (block === undefined) return message
    if (UNDECLARED_NAME.test(code)) return []
    return `${block.page}:${block.line + Number(line)}: ${message.slice(message.indexOf(code))}`
  })
  t.strictSame(problems, [], `${blocks.length} blocks`)
})

/** Runs a script, and stops the background jobs that it leaves. Returns its output if it fails. */
function failureOf(script: string): string | null {
  const log = `${WORK}/output.log`
  const shell = `exec >${log} 2>&1; trap 'kill $(jobs -p) 2>/dev/null || true' EXIT; set -ex -o pipefail\n${script}`
  // Unlike the option of spawnSync, this timeout stops the script's children too.
  const { status } = spawnSync('timeout', ['-k5', `${PAGE_TIMEOUT_SECONDS}`, 'bash', '-c', shell], {
    stdio: 'ignore',
    env: {
      ...process.env,
      PORT_OFFSET: String(PORT_OFFSET),
      NAMESRV_ADDR: `127.0.0.1:${9876 + PORT_OFFSET}`
    }
  })
  return status === 0 ? null : `${readFileSync(log, 'utf8').slice(-700)}exit status ${status}`
}

/** Whether a command runs until Ctrl-C. Such a command passes if it stays up for a few seconds. */
function isEndless(command: string): boolean {
  const example = /^node (examples\/\S+)$/.exec(command)?.[1]
  if (example === undefined) return command.endsWith('quickstart.Consumer')
  return readFileSync(example, 'utf8').includes('SIGINT')
}

function scriptOf(blocks: readonly Block[]): string {
  return blocks
    .map(({ code }) => code)
    .join('\n')
    .replace(/\bmosquitto_[ps]ub(?!.* -p )/g, '$& -p 1883')
    .replace(/^.+$/gm, line => (isEndless(line) ? `timeout 5 ${line} || [ $? = 124 ]` : line))
    .replace(PORTS, port => String(Number(port) + PORT_OFFSET))
}

for (const page of pages.filter(each => RUNNABLE.test(each))) {
  const script = scriptOf(blocksOf(page).filter(({ language }) => language === 'sh'))
  if (script === '') continue
  const missing = OPTIONAL_PROGRAMS.find(name => script.includes(name) && !findProgram(name))
  const skip = missing !== undefined && `${missing} is not installed`
  t.test(`the shell examples of ${page} run`, { skip }, async t => {
    // These would affect the developer's other servers, or the repository.
    const unsafe = /mqshutdown|nohup|npm (?:install|pack)/.exec(script)?.[0]
    if (!t.equal(unsafe, undefined, 'no block needs the mark "not run"')) return
    // Each page starts with an empty cluster, as its reader does.
    t.teardown(() => void failureOf('scripts/fast-try.sh clean'))
    t.equal(failureOf(`scripts/fast-try.sh\n${script}`), null)
  })
}
