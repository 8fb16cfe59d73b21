// tier: thorough (starts many processes)
import { spawn } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { thorough } from '../helpers/needs.ts'
import { startCluster } from './cluster.ts'

const FOLDER = 'examples'

interface Ended {
  status: number | null
  out: string
  err: string
}

/** Runs an example as a user does, and ends it as a container does once it has printed `until`. */
function run(name: string, nameServer: string, until?: RegExp): Promise<Ended> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [join(FOLDER, `${name}.js`)], {
      env: { ...process.env, NAMESRV_ADDR: nameServer }
    })
    let out = ''
    let err = ''
    let ended = false
    child.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString()
      if (!ended && until?.test(out)) ended = child.kill('SIGTERM')
    })
    child.stderr.on('data', (chunk: Buffer) => {
      err += chunk.toString()
    })
    child.on('error', reject)
    child.on('close', status => resolve({ status, out, err }))
  })
}

/** Expected output of an example; `until` is what it prints before SIGTERM ends it. */
type Expected = [name: string, lines: RegExp, until?: RegExp]

/** Expected warnings on the console; others have none. */
const WARNINGS: Partial<Record<string, RegExp>> = {
  jobs: /^ledgermq: LMQ5009: The message listener failed .*: Error: the mailbox is full\n/,
  request: /^ledgermq: LMQ5009: The message listener failed .*: Error: there is no gold\n/,
  retry: /^ledgermq: LMQ5016: A message was dead-lettered .*: nobody has this address\n$/
}
/** One after the other: the later ones read what the first has sent. */
const IN_ORDER: readonly Expected[] = [
  ['send', /^(order \d+ is [0-9A-F]+ in queue \d\n){10}$/],
  [
    'consume',
    // The first ones may arrive before it prints that it is waiting.
    /^(order \d+ costs \d+, delivery 1\n|waiting.*\n){11}$/,
    /(.*\n){11}/
  ],
  [
    'batch',
    /^100 messages stored in queue \d from \d+ on\nthe same in [2-9] batches\n1000 messages stored\n$/
  ]
]
/** These have topics of their own. */
const SIDE_BY_SIDE: readonly Expected[] = [
  [
    'jobs',
    new RegExp(
      `^${[
        ...['placed', 'paid', 'shipped'].map(event => `order 17 is ${event}`),
        '4 mails wait, 1 is delayed',
        'delayed: please review us',
        'cancelled in time: true',
        'cancelled in time: true',
        'mail: password reset',
        'mail: your parcel is on its way',
        'retrying: newsletter, because the mailbox is full',
        'mail: newsletter',
        'task: rebuild the index',
        'task: save Lamp',
        'sales: 0 0 3 .*',
        'visitors: @every 500ms',
        'the first report is due'
      ].join('\n')}\n$`
    )
  ],
  [
    'orderly',
    /order 1 created\n(.*\n)*.*order 1 paid\n(.*\n)*.*order 1 packed\n(.*\n)*.*order 1 sent/,
    /(queue.*\n){12}/
  ],
  ['transaction', /^(order 1 was booked\n|order 2: Error: sold out\n){2}$/, /(.*\n){2}/],
  ['filter', /^([345], blue\n|9, red\n){4}$/, /(.*\n){4}/],
  ['delay', /^"tea is ready" came after [2-9]\.\d s\n$/, /after/],
  ['timer', /^taken back\n$/],
  ['request', /^tea costs 5\nClientError: .*there is no gold\n$/],
  ['broadcast', /^(member [12] got news\n){2}$/, /(.*\n){2}/],
  ['trace', /^watch me\n(Pub |SubBefore |SubAfter |.*ExampleTraced.*\n|.*example_traced.*\n)+$/],
  ['namespace', /^red: a red message\nblue: a blue message\n$/],
  [
    'retry',
    /^(good, delivery 1\n|late, delivery [12]\n|wrong, delivery 1\n|dead letter wrong: nobody has this address\n){6}$/,
    /(.*\n){6}/
  ],
  ['admin', /queue 0: 0 to 0\nqueue 1: 0 to 0\n$/]
]

// Eighteen programs; a busy machine takes its time to start each.
const LIMIT_MS = 900_000
t.setTimeout(LIMIT_MS)

t.test('the examples run and print the expected output', { timeout: LIMIT_MS }, async t => {
  const cluster = await startCluster(t, 1, {
    enablePropertyFilter: 'true',
    recallMessageEnable: 'true'
  })
  await cluster.settled()
  const check = async (t: Test, [name, lines, until]: Expected): Promise<void> => {
    const { status, out, err } = await run(name, cluster.nameServer, until)
    t.match(err, WARNINGS[name] ?? /^$/, name)
    t.equal(status, 0, name)
    t.match(out, lines, name)
  }
  for (const each of IN_ORDER) await check(t, each)
  await t.test('those with topics of their own', { ...thorough(), timeout: LIMIT_MS }, async t => {
    // Some at a time, so that they do not wait for each other's seconds.
    const waiting = [...SIDE_BY_SIDE]
    const worker = async (): Promise<void> => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift())
        await check(t, next)
    }
    await Promise.all([worker(), worker(), worker()])
  })
  const known = new Set([...IN_ORDER, ...SIDE_BY_SIDE].map(([name]) => `${name}.js`))
  const all = readdirSync(FOLDER).filter(name => name.endsWith('.js'))
  t.strictSame(new Set(all), known, 'each example is run')
})
