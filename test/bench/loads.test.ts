// tier: thorough (runs the benchmark's programs)
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import type { Report } from '../../bench/loads/window.ts'
import {
  decodeCommand,
  encodeCommand,
  FrameReader,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response
} from '../../src/protocol/index.ts'

const exec = promisify(execFile)

type Response = (asked: RemotingCommand) => RemotingCommand

/** A fake broker for the load generators. It holds all responses while it is stalled. */
class Broker {
  readonly asked: RemotingCommand[] = []
  readonly #server: net.Server
  readonly #sockets = new Set<net.Socket>()
  #stalled: (() => void)[] | null = null

  constructor(response: Response) {
    this.#server = net.createServer({ noDelay: true }, socket => {
      const reader = new FrameReader()
      this.#sockets.add(socket)
      socket.on('error', () => {})
      socket.on('data', chunk => {
        reader.push(chunk)
        for (let frame = reader.next(); frame !== null; frame = reader.next()) {
          const asked = decodeCommand(frame)
          this.asked.push(asked)
          const reply = response(asked)
          reply.opaque = asked.opaque
          const send = (): void => void socket.write(Buffer.concat(encodeCommand(reply)))
          if (this.#stalled === null) send()
          else this.#stalled.push(send)
        }
      })
    })
  }

  async listen(): Promise<string> {
    this.#server.listen(0, '127.0.0.1')
    await once(this.#server, 'listening')
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`
  }

  stall(ms: number): void {
    this.#stalled = []
    setTimeout(() => {
      const waiting = this.#stalled ?? []
      this.#stalled = null
      for (const send of waiting) send()
    }, ms)
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }
}

function stored(): RemotingCommand {
  return response(ResponseCode.SUCCESS)
}

async function run<T = Report>(program: string, ...args: string[]): Promise<T> {
  const path = join(import.meta.dirname, '../../bench/loads', program)
  const { stdout } = await exec(process.execPath, [path, ...args])
  return JSON.parse(stdout) as T
}

async function brokerFor(t: Test, response: Response): Promise<{ broker: Broker; at: string[] }> {
  const broker = new Broker(response)
  t.teardown(() => broker.close())
  return { broker, at: ['--address', await broker.listen()] }
}

t.test('an open loop keeps its rate, and a stall delays all sends that were due in it', async t => {
  let report!: Report
  let stallMs = 0
  let rate = 0
  const hasRate = (): boolean =>
    report.messagesPerSecond > rate / 2 && report.messagesPerSecond < rate * 2
  // A busy machine can't keep the rate; in slow motion the counts and shares are the same.
  for (const scale of [1, 5, 20]) {
    stallMs = 400 * scale
    rate = 500 / scale
    let sends = 0
    const { broker, at } = await brokerFor(t, () => {
      sends += 1
      // In the window, which goes from half a second on to two and a half.
      if (sends === 700) broker.stall(stallMs)
      return stored()
    })
    const load = ['--rate', rate, '--warmup', 0.5 * scale, '--seconds', 2 * scale].map(String)
    // Four sends in a thousand would be slow if only those written before the stall counted.
    report = await run('sendLoad.js', ...at, ...load, '--connections', '1', '--inflight', '4')
    if (hasRate() && Math.min(report.longestPauseMs!, report.maxMs!) >= stallMs * 0.9) break
  }
  t.equal(report.targetPerSecond, rate)
  t.ok(hasRate())
  t.ok(report.longestPauseMs! >= stallMs * 0.9)
  t.ok(report.maxMs! >= stallMs * 0.9)
  t.ok(report.p99Ms! >= stallMs * 0.7)
  t.equal(report.refused, 0)
})

t.test(
  'a load with a message count sends exactly that many, round robin to all queues',
  async t => {
    const { broker, at } = await brokerFor(t, stored)
    const load = [
      '--connections',
      '1',
      '--messages',
      '240',
      '--topic',
      'T',
      '--topics',
      '3',
      '--queues',
      '4',
      '--rotate'
    ]
    const report = await run<{ messages: number }>('sendLoad.js', ...at, ...load, '--size', '10')
    t.equal(report.messages, 240)
    t.equal(broker.asked.length, 240)
    const counts = new Map<string, number>()
    for (const { extFields } of broker.asked) {
      const queue = `${extFields?.['b']} ${extFields?.['e']}`
      counts.set(queue, (counts.get(queue) ?? 0) + 1)
    }
    t.equal(counts.size, 12)
    t.ok(counts.has('T-2 3'))
    t.ok([...counts.values()].every(count => count === 20))
  }
)

t.test('a load of so many messages ends with the first that is rejected', async t => {
  const { at } = await brokerFor(t, () => response(ResponseCode.SYSTEM_ERROR, 'no room'))
  await t.rejects(run('sendLoad.js', ...at, '--messages', '32', '--batch', '32'), /no room/)
})

const QUEUE_MESSAGES = 6
const MESSAGE_BYTES = 20

/** Two messages a pull, to the end of the queue. */
function pulled({ code, extFields }: RemotingCommand): RemotingCommand {
  if (code === RequestCode.GET_MAX_OFFSET) {
    return response(ResponseCode.SUCCESS, null, { offset: String(QUEUE_MESSAGES - 2) })
  }
  const offset = Number(extFields?.['queueOffset'])
  if (offset >= QUEUE_MESSAGES) {
    return response(ResponseCode.PULL_NOT_FOUND, null, { nextBeginOffset: String(offset) })
  }
  const body = Buffer.alloc(2 * MESSAGE_BYTES)
  for (const at of [0, MESSAGE_BYTES]) body.writeInt32BE(MESSAGE_BYTES, at)
  return response(ResponseCode.SUCCESS, null, { nextBeginOffset: String(offset + 2) }, body)
}

t.test('a reader takes each queue from its start to its end', async t => {
  const { broker, at } = await brokerFor(t, pulled)
  const report = await run<{ messages: number }>('pullLoad.js', ...at, '--queues', '3')
  t.equal(report.messages, 3 * QUEUE_MESSAGES)
  const offsets = broker.asked
    .filter(({ extFields }) => extFields?.['queueId'] === '2')
    .map(({ extFields }) => Number(extFields?.['queueOffset']))
  t.same(offsets, [0, 2, 4, 6])
})

t.test('a reader restarts at the end of a queue, for the specified time', async t => {
  const { broker, at } = await brokerFor(t, pulled)
  // A busy machine needs more time for a second round.
  for (let seconds = 0.3; seconds < 20; seconds *= 4) {
    broker.asked.length = 0
    const times = ['--warmup', '0.1', '--seconds', String(seconds)]
    const reading = run('pullLoad.js', ...at, '--queues', '2', '--mode', 'again', ...times)
    const report = await reading.catch((error: Error) => {
      if (!error.message.includes('no message came')) throw error
      return { messagesPerSecond: 0 }
    })
    const starts = broker.asked.filter(({ extFields }) => extFields?.['queueOffset'] === '0')
    if (report.messagesPerSecond > 0 && starts.length > 2) {
      t.pass(`within ${seconds} s`)
      return
    }
  }
  t.fail('no queue was read twice')
})

t.test('groups start at the end, wait for messages, and commit their offsets', async t => {
  const { broker, at } = await brokerFor(t, pulled)
  // The topic starts with two messages for each of three groups; none are added later.
  const reading = run('pullLoad.js', ...at, '--queues', '1', '--mode', 'follow', '--groups', '3')
  const ended = t.rejects(reading, /the broker closed the connection|ECONNRESET/)
  const hasAsked = (i: number): boolean =>
    broker.asked.some(({ extFields }) => extFields?.['consumerGroup'] === `bench_consumer_${i}`)
  while (broker.asked.length < 9 || ![0, 1, 2].every(hasAsked))
    await new Promise(resolve => setTimeout(resolve, 10))
  const pulls = broker.asked.filter(({ code }) => code === RequestCode.PULL_MESSAGE).slice(0, 6)
  for (const { extFields } of pulls) {
    t.ok(Number(extFields?.['queueOffset']) >= QUEUE_MESSAGES - 2)
    t.equal(extFields?.['commitOffset'], extFields?.['queueOffset'])
    t.equal(extFields?.['sysFlag'], '7')
  }
  broker.close()
  await ended
})
