/**
 * RocketMQ's gRPC clients of several languages against a running cluster with our proxy, as TAP:
 *   node build/test/interop/grpc/scenarios.js NAMESERVER ENDPOINT LANGUAGE=COMMAND …
 * run.sh builds the clients and starts it. Each is a small program with one of four roles:
 *
 *   send TOPIC          reads lines from its input, each a message: a body, and then nothing or
 *                       `group G`, `delay SECONDS`, `priority N`, `lite TOPIC`,
 *                       `end commit|rollback|check`.
 *                       Prints `sent BODY MS` or `failed BODY MS REASON`. Transactions that it
 *                       leaves to "check" are committed when the broker asks
 *   push GROUP TOPIC    prints `got BODY`; rejects bodies with a "!" at the end once: `refused BODY`
 *   simple GROUP TOPIC  receives and acknowledges: `got BODY`
 *   lite GROUP TOPIC    pushes from the lite topic "one": `got BODY`
 *
 * All print "ready" first, and end when their input ends.
 */
import { execFile, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { Admin } from '../../../src/client/index.ts'
import { ClientInstance, pop, resolveOptions, tagSubscription } from '../../../src/client/parts.ts'
import { until } from '../../broker/helpers.ts'

const CLUSTER = 'RaftCluster'
const TIMEOUT_MS = 60_000
const QUIET_MS = 1_500
/** Time after which messages are redelivered if a dead leader did not finish their delivery. */
const HIDDEN_MS = 60_000
const GREETING = 'hello'
/** For all languages together. */
const LIMIT_MS = 1_800_000
/** Longest pause of a producer when the leader is killed. */
const PAUSE_MAX_MS = 1_000

const [nameServers = '', endpoint = '', ...clients] = process.argv.slice(2)
const execute = promisify(execFile)

/** Scenarios that a client does not support, by language. */
const LACKS: Readonly<Record<string, readonly string[]>> = {
  rust: ['push', 'priority', 'lite'],
  // It goes on with the next message while a failed one waits.
  go: ['ordered retries']
}

class Client {
  readonly lines: string[] = []
  readonly #child

  constructor(t: Test, command: string, ...words: string[]) {
    const [program = '', ...options] = command.split(' ')
    this.#child = spawn(program, [...options, endpoint, ...words], {
      stdio: ['pipe', 'pipe', 'inherit']
    })
    createInterface({ input: this.#child.stdout }).on('line', line => this.lines.push(line.trim()))
    t.teardown(() => this.end())
  }

  /** Returns the rest of the lines that begin with this word. */
  all(word: string): string[] {
    return this.lines
      .filter(line => line.startsWith(`${word} `))
      .map(line => line.slice(word.length + 1))
  }

  /** Received messages without those of `greet`. */
  get got(): string[] {
    return this.all('got').filter(body => !body.startsWith(GREETING))
  }

  say(...messages: string[]): void {
    for (const message of messages) this.#child.stdin.write(`${message}\n`)
  }

  async ready(): Promise<this> {
    await until(() => this.lines.includes('ready') || this.#child.exitCode !== null, TIMEOUT_MS)
    if (!this.lines.includes('ready')) throw new Error(`ended early: ${this.lines.join('; ')}`)
    return this
  }

  /** Sends messages and resolves when all were. */
  async send(...messages: string[]): Promise<void> {
    const count = (): number => this.all('sent').length + this.all('failed').length
    const before = count()
    this.say(...messages)
    await until(() => count() === before + messages.length, TIMEOUT_MS)
  }

  async end(): Promise<void> {
    if (this.#child.exitCode !== null) return
    const ended = new Promise(resolve => this.#child.once('exit', resolve))
    this.#child.stdin.end()
    const late = setTimeout(() => this.#child.kill('SIGKILL'), 10_000)
    await ended
    clearTimeout(late)
  }
}

const pause = (ms: number): Promise<void> => new Promise(resolve => setTimeout(resolve, ms))

/** Sends until a message arrives: a group starts with the messages sent after its first call. */
async function greet(producer: Client, receiver: Client, options = ''): Promise<void> {
  for (let i = 0; receiver.all('got').length === 0; i++) {
    await producer.send(`${GREETING}${i}${options}`)
    await pause(QUIET_MS / 3)
  }
}

/** Receives the first message of a topic, like a consumer that never acknowledges. */
async function takeAndHang(admin: Admin, group: string, topic: string): Promise<void> {
  const membership = { producerGroups: [], consumer: null }
  const instance = new ClientInstance(resolveOptions({ nameServers }), membership)
  const subscription = tagSubscription(topic, '*', 0)
  const call = { subscription, maxMessages: 1, invisibleMs: LIMIT_MS, waitMs: 0, attemptId: '' }
  for (const { brokerName } of (await admin.route(topic)).brokers)
    await pop(instance, { group, popFrom: 'first', orderly: true }, { topic, brokerName }, call)
  await instance.close()
}

const byText = (a: string, b: string): number => a.localeCompare(b)

function numbered(count: number, name: string): string[] {
  return Array.from({ length: count }, (_, i) => `${name}${i}`)
}

t.setTimeout(LIMIT_MS)

for (const client of clients) {
  const [language = '', command = ''] = client.split(/=(.*)/s)
  const can = (what: string): boolean => LACKS[language]?.includes(what) !== true
  const consumer: string = can('push') ? 'push' : 'simple'

  t.test(language, { timeout: LIMIT_MS }, async t => {
    const admin = new Admin({ nameServers })
    t.teardown(() => admin.close())
    /** Makes a topic of this type with a group, and starts a producer and a consumer. */
    const open = async (
      t: Test,
      type: string,
      { queues = 4, orderly = false, role = consumer, orderBy = 'QUEUE' } = {}
    ): Promise<{ producer: Client; consumer: () => Promise<Client>; topic: string }> => {
      const topic = `${language}-${t.name.replace(/\W+/g, '-')}-${process.pid}`
      const group = `G-${topic}`
      for (const address of await admin.leaders(CLUSTER)) {
        const attributes = new Map([
          ['message.type', type],
          ['order.by', orderBy]
        ])
        const size = { readQueueNums: queues, writeQueueNums: queues }
        await admin.topics.put(address, { topicName: topic, ...size, attributes })
        await admin.topics.putGroup(address, {
          groupName: group,
          consumeMessageOrderly: orderly,
          attributes: new Map(role === 'lite' ? [['+lite.bind.topic', topic]] : [])
        })
      }
      while ((await admin.route(topic).catch(() => null)) === null) await pause(100)
      const producer = await new Client(t, command, 'send', topic).ready()
      return { producer, topic, consumer: () => new Client(t, command, role, group, topic).ready() }
    }

    for (const role of can('push') ? ['push', 'simple'] : ['simple'])
      t.test(`normal messages, ${role} consumer`, async t => {
        const { producer, consumer } = await open(t, 'NORMAL', { role })
        const receiver = await consumer()
        await greet(producer, receiver)
        const bodies = numbered(50, 'm')
        await producer.send(...bodies)
        t.strictSame(producer.all('failed'), [])
        await until(() => receiver.got.length >= 50, TIMEOUT_MS)
        await pause(QUIET_MS)
        t.strictSame(receiver.got.toSorted(byText), bodies.toSorted(byText), 'each comes once')
      })

    t.test('ordered messages', async t => {
      const { producer, consumer } = await open(t, 'FIFO', { orderly: true })
      const receiver = await consumer()
      await greet(producer, receiver, ' group one')
      const bodies = ['a', 'b!', 'c', 'd']
      await producer.send(...bodies.map(body => `${body} group one`))
      t.strictSame(producer.all('failed'), [])
      await until(() => receiver.got.length >= 4, TIMEOUT_MS)
      await pause(QUIET_MS)
      if (can('ordered retries'))
        t.strictSame(receiver.got, bodies, 'in order, also after a failure')
      else t.strictSame(receiver.got.toSorted(byText), bodies, 'each comes once')
      if (can('push')) t.strictSame(receiver.all('refused'), ['b!'])
    })

    for (const role of can('push') ? ['push', 'simple'] : ['simple'])
      t.test(`order by key, ${role} consumer`, async t => {
        const settings = { queues: 1, orderly: true, orderBy: 'KEY', role }
        const { producer, consumer, topic } = await open(t, 'FIFO', settings)
        const group = `G-${topic}`
        const failing = role === 'push' ? 'b1!' : 'b1'
        const bodies = ['s0', 'a0', 'b0', 's1', failing, 'a1', 'b2', 'a2']
        for (const body of bodies) await producer.send(`${body} group ${body[0]}`)
        t.strictSame(producer.all('failed'), [])
        await takeAndHang(admin, group, topic)
        const receiver = await consumer()
        await until(() => receiver.got.length >= 6, TIMEOUT_MS)
        const of = (all: string[], key: string): string[] => all.filter(body => body[0] === key)
        t.strictSame(of(receiver.got, 's'), [], 'a key waits alone for its consumer')
        for (const address of await admin.leaders(CLUSTER))
          await admin.offsets.changeKey(address, { group, topic, key: 's', action: 'RETRY' })
        await until(() => receiver.got.length >= 8, TIMEOUT_MS)
        await pause(QUIET_MS)
        for (const key of 'sab') t.strictSame(of(receiver.got, key), of(bodies, key), `key ${key}`)
      })

    t.test('delayed messages', async t => {
      const { producer, consumer } = await open(t, 'DELAY')
      const receiver = await consumer()
      await greet(producer, receiver, ' delay 1')
      const startMs = performance.now()
      await producer.send('later delay 4')
      t.strictSame(producer.all('failed'), [])
      await until(() => receiver.got.length > 0, TIMEOUT_MS)
      // Most clients cut the time to seconds.
      t.ok(performance.now() - startMs > 2_900, 'not before its time')
    })

    t.test('transactions', async t => {
      const { producer, consumer } = await open(t, 'TRANSACTION')
      const receiver = await consumer()
      await greet(producer, receiver, ' end commit')
      await producer.send('yes end commit', 'no end rollback', 'checked end check')
      t.strictSame(producer.all('failed'), [])
      await until(() => receiver.got.length >= 2, TIMEOUT_MS)
      await pause(QUIET_MS)
      t.strictSame(receiver.got.toSorted(byText), ['checked', 'yes'])
    })

    if (can('priority'))
      t.test('priorities', async t => {
        const { producer, consumer } = await open(t, 'PRIORITY', { queues: 8, role: 'simple' })
        const first = await consumer()
        // Node.js' client takes a message of priority 0 for a normal one, and rejects it here.
        await greet(producer, first, ' priority 1')
        await first.end()
        await producer.send('low priority 1', 'high priority 7', 'middle priority 4')
        t.strictSame(producer.all('failed'), [])
        const receiver = await consumer()
        await until(() => receiver.got.length >= 3, TIMEOUT_MS)
        t.strictSame(receiver.got, ['high', 'middle', 'low'], 'the highest comes first')
      })

    if (can('lite'))
      t.test('lite topics', async t => {
        const { producer, consumer } = await open(t, 'LITE', { role: 'lite' })
        const receiver = await consumer()
        await greet(producer, receiver, ' lite one')
        await producer.send('a lite one', 'x lite two', 'b lite one', 'c lite one')
        t.strictSame(producer.all('failed'), [])
        await until(() => receiver.got.length >= 3, TIMEOUT_MS)
        await pause(QUIET_MS)
        t.strictSame(receiver.got, ['a', 'b', 'c'], 'in order, and only its own')
      })

    for (const [fault, role, what] of [
      ['leader', consumer, 'a killed leader'],
      ['machine leader', 'simple', 'a killed leader that stays away']
    ] as const)
      t.test(what, async t => {
        const { producer, consumer } = await open(t, 'NORMAL', { role })
        const receiver = await consumer()
        t.teardown(() => execute('scripts/fast-try.sh', ['start']))
        await greet(producer, receiver)
        const before = producer.all('sent').length
        const bodies = numbered(200, 'k')
        const faults = execute('scripts/fast-try.sh', ['kill', ...fault.split(' ')])
        for (const body of bodies) {
          producer.say(body)
          await pause(20)
        }
        await faults
        const done = (): number => producer.all('sent').length + producer.all('failed').length
        await until(() => done() === before + 200, TIMEOUT_MS)
        t.strictSame(producer.all('failed'), [], 'no send fails')
        const longestMs = Math.max(...producer.all('sent').map(line => Number(line.split(' ')[1])))
        t.comment(`longest send: ${longestMs} ms`)
        t.ok(longestMs <= PAUSE_MAX_MS, 'no send takes longer than a second')
        const startMs = performance.now()
        const missing = (): string[] => bodies.filter(body => !receiver.got.includes(body))
        await until(() => missing().length === 0, TIMEOUT_MS + HIDDEN_MS).catch(() => null)
        t.strictSame(missing(), [], 'each is received')
        t.comment(`last message received ${Math.round(performance.now() - startMs)} ms later`)
      })
  })
}
