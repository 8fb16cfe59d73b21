/**
 * Load generator process for the pull path: reads the queues of a topic and counts the messages.
 *
 *   node build/bench/loads/pullLoad.js --address HOST:PORT --topic T --queues 4 --messages 32
 *     --mode once|again|follow --groups 1 --seconds 10 --warmup 2 --pid leader=123
 *
 * `once` reads every queue from start to end, with one connection per queue. `again` repeats that
 * for the specified time. `follow` tails the queues for the specified time, as consumers do: one
 * connection per group, with long polling and offset commits. SIGINT ends the run early. Prints one
 * line of JSON to standard output.
 */
import { once } from 'node:events'
import type net from 'node:net'
import process from 'node:process'
import { parseArgs } from 'node:util'
import {
  decodeCommand,
  encodeCommand,
  type Frame,
  FrameReader,
  RequestCode,
  ResponseCode,
  request
} from '../../src/protocol/index.ts'
import { costs, cpuOf, watchedProcesses } from '../harness/processes.ts'
import { connectFor, signFor } from '../harness/security.ts'
import { nowUs } from './slots.ts'

const { values } = parseArgs({
  options: {
    address: { type: 'string' },
    topic: { type: 'string', default: 'BenchmarkTest' },
    queues: { type: 'string', default: '4' },
    messages: { type: 'string', default: '32' },
    mode: { type: 'string', default: 'once' },
    groups: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '10' },
    warmup: { type: 'string', default: '2' },
    security: { type: 'string', default: 'open' },
    pid: { type: 'string', multiple: true, default: [] }
  }
})
const [host = '127.0.0.1', port = '10911'] = (values.address ?? '').split(':')
const queueCount = Number(values.queues)
const MESSAGE_SIZE_BYTES = 4
const SUSPEND_MS = 15_000
/**
 * `sysFlag` (PullSysFlag): the request includes its subscription, may be suspended, and commits the
 * group's offset.
 */
const SUBSCRIPTION = 4
const SUSPEND = 2
const COMMIT = 1

/** All connections read into it, one after the other: new memory for each read would cost as much as the reading. */
const received = Buffer.allocUnsafeSlow(1024 * 1024)

let messages = 0
let bytes = 0

/** Reads some queues by one connection, with one pull open for each. */
class Reader {
  readonly #socket: net.Socket
  readonly #reader = new FrameReader()
  readonly #group: string
  readonly #queueIds: readonly number[]
  #ended = 0
  readonly #done: () => void

  constructor(group: string, queueIds: readonly number[], done: () => void) {
    this.#group = group
    this.#queueIds = queueIds
    this.#done = done
    this.#socket = connectFor(values.security, {
      host,
      port: Number(port),
      noDelay: true,
      onread: { buffer: received, callback: length => this.#read(received.subarray(0, length)) }
    })
    this.#socket.on('connect', () => {
      for (const queueId of queueIds) {
        if (values.mode === 'follow') this.#askEnd(queueId)
        else this.#pull(queueId, 0)
      }
    })
    this.#socket.on('error', error => fail(error.message))
    this.#socket.on('close', () => {
      if (this.#ended < queueIds.length) fail('the broker closed the connection')
    })
  }

  #read(chunk: Buffer): boolean {
    this.#reader.push(chunk)
    for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next())
      this.#respond(frame)
    this.#reader.keep()
    return true
  }

  #respond(frame: Frame): void {
    const { code, remark, opaque, extFields, body } = decodeCommand(frame)
    // A queue has one request open at a time, which bears its number.
    const queueId = opaque
    switch (code) {
      case ResponseCode.SUCCESS:
        if (body !== null) count(body)
        this.#pull(queueId, Number(extFields?.['nextBeginOffset'] ?? extFields?.['offset']))
        return
      case ResponseCode.PULL_RETRY_IMMEDIATELY:
      case ResponseCode.PULL_OFFSET_MOVED:
        this.#pull(queueId, Number(extFields?.['nextBeginOffset']))
        return
      case ResponseCode.PULL_NOT_FOUND:
        if (values.mode === 'once') this.#end()
        else
          this.#pull(queueId, values.mode === 'again' ? 0 : Number(extFields?.['nextBeginOffset']))
        return
      default:
        fail(`code ${code}: ${remark}`)
    }
  }

  #end(): void {
    this.#ended += 1
    if (this.#ended < this.#queueIds.length) return
    this.#socket.destroy()
    this.#done()
  }

  #askEnd(queueId: number): void {
    const fields = { topic: values.topic!, queueId: String(queueId) }
    this.#invoke(RequestCode.GET_MAX_OFFSET, queueId, fields)
  }

  #pull(queueId: number, offset: number): void {
    const follows = values.mode === 'follow'
    this.#invoke(RequestCode.PULL_MESSAGE, queueId, {
      consumerGroup: this.#group,
      topic: values.topic!,
      queueId: String(queueId),
      queueOffset: String(offset),
      maxMsgNums: values.messages!,
      sysFlag: String(follows ? SUBSCRIPTION | SUSPEND | COMMIT : SUBSCRIPTION),
      commitOffset: follows ? String(offset) : '0',
      suspendTimeoutMillis: follows ? String(SUSPEND_MS) : '0',
      subscription: '*',
      subVersion: '0',
      expressionType: 'TAG'
    })
  }

  #invoke(code: number, queueId: number, fields: Record<string, string>): void {
    const command = request(code, fields)
    signFor(values.security, command)
    command.opaque = queueId
    this.#socket.write(Buffer.concat(encodeCommand(command)))
  }
}

function count(body: Buffer): void {
  bytes += body.length
  for (let at = 0; at + MESSAGE_SIZE_BYTES <= body.length; at += body.readInt32BE(at)) {
    messages += 1
  }
}

function fail(why: string): never {
  console.error(why)
  process.exit(1)
}

function pause(seconds: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, seconds * 1000))
}

const queueIds = Array.from({ length: queueCount }, (_, queueId) => queueId)

/** Resolves when all queues are read to their ends; never in the other modes. */
async function readAll(): Promise<void> {
  const groups = Array.from({ length: Number(values.groups) }, (_, i) => `bench_consumer_${i}`)
  const senders = groups.flatMap(group =>
    values.mode === 'follow'
      ? [{ group, queues: queueIds }]
      : queueIds.map(queueId => ({ group, queues: [queueId] }))
  )
  await Promise.all(
    senders.map(
      ({ group, queues }) => new Promise<void>(resolve => new Reader(group, queues, resolve))
    )
  )
}

if (!['once', 'again', 'follow'].includes(values.mode!)) fail(`--mode ${values.mode}`)
const watched = watchedProcesses(values.pid)
const reading = readAll()
if (values.mode !== 'once') {
  await pause(Number(values.warmup))
  messages = 0
  bytes = 0
}
const before = cpuOf(watched)
const beganUs = nowUs()
await (values.mode === 'once'
  ? reading
  : Promise.race([pause(Number(values.seconds)), once(process, 'SIGINT')]))
const seconds = (nowUs() - beganUs) / 1_000_000
if (messages === 0) fail('no message came')
console.log(
  JSON.stringify({
    messages,
    messagesPerSecond: Math.round(messages / seconds),
    mibPerSecond: Math.round(bytes / seconds / 1_048_576),
    ...costs(watched, before, messages)
  })
)
process.exit(0)
