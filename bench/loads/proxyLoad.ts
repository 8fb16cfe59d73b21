/**
 * Loads gRPC proxies, ours or RocketMQ's, alternately:
 *
 *   node build/bench/loads/proxyLoad.js --namesrv HOST:PORT --proxy NAME=PORT:PID [--proxy …]
 *     [--load send|single|receive|idle] [--cluster RaftCluster] [--size 1024] [--inflight 64]
 *     [--seconds 5] [--rounds 5] [--clients 2000] [--warmup 30000]
 *
 * Prints each proxy's cost per message, as the median of all rounds. "single" sends one message at
 * a time, also without a proxy. "receive" fetches batches of 32 and acknowledges each message
 * individually, as RocketMQ's clients do. "idle" connects idle clients and prints the memory per
 * client. Each proxy first gets `warmup` sends, because a send costs several times as much until V8
 * has optimized the code.
 */
import { connect } from 'node:http2'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { Admin, Producer } from '../../src/client/index.ts'
import { framed } from '../../src/proxy/grpc/messageReader.ts'
import { SERVICE } from '../../src/proxy/service.ts'
import * as wire from '../../src/proxy/wire/index.ts'
import { cpuSeconds, residentMb } from '../harness/processes.ts'
import { GrpcClient } from './grpcClient.ts'

const WARMUP_MS = 1_000
const BATCH = 32

const { values } = parseArgs({
  options: {
    namesrv: { type: 'string', default: '127.0.0.1:9876' },
    cluster: { type: 'string', default: 'RaftCluster' },
    proxy: { type: 'string', multiple: true, default: [] },
    load: { type: 'string', default: 'send' },
    size: { type: 'string', default: '1024' },
    inflight: { type: 'string', default: '64' },
    seconds: { type: 'string', default: '5' },
    rounds: { type: 'string', default: '5' },
    warmup: { type: 'string', default: '30000' },
    clients: { type: 'string', default: '2000' }
  }
})
const body = Buffer.alloc(Number(values.size), 'x')
const seconds = Number(values.seconds)
const topic = `PROXY_LOAD_${process.pid}`
const nameServers = values.namesrv
const pause = (ms: number): Promise<void> => new Promise(resolve => setTimeout(resolve, ms))

/** Does one piece of work and returns the number of messages. */
type Work = () => Promise<number>

class Candidate {
  readonly name: string
  readonly port: string
  readonly pid: string
  readonly #client: GrpcClient
  #ids = 0

  constructor(text: string) {
    const [, name = '', port = '', pid = ''] = /^(.*)=(\d+):(\d+)$/.exec(text) ?? []
    if (pid === '') throw new Error(`--proxy ${text}: write NAME=PORT:PID`)
    this.name = name
    this.port = port
    this.pid = pid
    this.#client = new GrpcClient(Number(port), `load@${process.pid}`)
  }

  readonly send: Work = async () => {
    const systemProperties = {
      messageId: `${process.pid}-${this.port}-${this.#ids++}`,
      messageType: wire.MessageType.NORMAL,
      bodyEncoding: wire.Encoding.IDENTITY
    }
    const request = { messages: [{ topic: { name: topic }, body, systemProperties }] }
    const [response] = await this.#client.call(
      'SendMessage',
      wire.SendMessageRequest.encode(request)
    )
    check(wire.SendMessageResponse.decode(response!))
    return 1
  }

  readonly receive: Work = async () => {
    const group = { name: `G_${this.name}` }
    const request = {
      group,
      messageQueue: { topic: { name: topic }, id: -1 },
      filterExpression: { type: wire.FilterType.TAG, expression: '*' },
      batchSize: BATCH,
      invisibleDuration: { seconds: 60 }
    }
    const parts = await this.#client.call(
      'ReceiveMessage',
      wire.ReceiveMessageRequest.encode(request)
    )
    const received = parts.flatMap(part => {
      const system = wire.ReceiveMessageResponse.decode(part).message?.systemProperties
      return system === undefined ? [] : [system]
    })
    await Promise.all(
      received.map(async ({ messageId, receiptHandle }) => {
        const entries = [{ messageId, receiptHandle }]
        const [response] = await this.#client.call(
          'AckMessage',
          wire.AckMessageRequest.encode({ group, topic: { name: topic }, entries })
        )
        check(wire.AckMessageResponse.decode(response!))
      })
    )
    return received.length
  }

  close(): void {
    this.#client.close()
  }
}

function check({ status }: { status: wire.Read<typeof wire.Status> | undefined }): void {
  if (status?.code !== wire.Code.OK) throw new Error(status?.message ?? 'the answer has no status')
}

interface Result {
  readonly perSecond: number
  readonly micros: number
  readonly p50Ms: number
}

/** Repeats the work in this many concurrent loops, and measures after a warm-up. */
async function measure(work: Work, inflight: number, pid: string | null): Promise<Result> {
  let done = 0
  let ends = false
  let times: number[] = []
  const sender = async (): Promise<void> => {
    while (!ends) {
      const startMs = performance.now()
      // Not "done += await": other loops change it meanwhile.
      const count = await work()
      done += count
      times.push(performance.now() - startMs)
    }
  }
  const cpu = (): number => (pid === null ? 0 : cpuSeconds(pid) * 1e6)
  const senders = Array.from({ length: inflight }, sender)
  await pause(WARMUP_MS)
  times = []
  const before = { done, cpu: cpu(), ms: performance.now() }
  await pause(seconds * 1000)
  const count = done - before.done
  const perSecond = (count / (performance.now() - before.ms)) * 1000
  const micros = (cpu() - before.cpu) / count
  ends = true
  await Promise.all(senders)
  return { perSecond, micros, p50Ms: median(times) }
}

/** Sends a number of messages, so that a busy machine warms a proxy as well as a quiet one. */
async function warmUp({ send }: Candidate): Promise<void> {
  let left = Number(values.warmup)
  const sender = async (): Promise<void> => {
    while (left-- > 0) await send()
  }
  await Promise.all(Array.from({ length: Number(values.inflight) }, sender))
}

function median(numbers: readonly number[]): number {
  return [...numbers].sort((a, b) => a - b)[numbers.length >> 1] ?? Number.NaN
}

/** Connects clients with a telemetry stream each, as a started producer has, and returns KiB for each. */
async function idle({ port, pid }: Candidate): Promise<number> {
  const before = residentMb(pid)
  const sessions = []
  const settings = {
    clientType: wire.ClientType.PRODUCER,
    publishing: { topics: [{ name: topic }] }
  }
  for (let i = 0; i < Number(values.clients); i++) {
    const session = connect(`http://127.0.0.1:${port}`)
    session.on('error', error => console.error(error.message))
    sessions.push(session)
    const stream = session.request({
      ':method': 'POST',
      ':path': `${SERVICE}Telemetry`,
      'content-type': 'application/grpc',
      'x-mq-client-id': `idle-${port}-${i}`
    })
    stream.on('error', () => {})
    const responded = new Promise(resolve => stream.once('data', resolve))
    stream.write(framed([wire.TelemetryCommand.encode({ settings })]))
    if (i % 50 === 0) await responded
  }
  await pause(seconds * 1000)
  const kib = ((residentMb(pid) - before) * 1024) / sessions.length
  for (const session of sessions) session.destroy()
  return kib
}

const proxies = values.proxy.map(text => new Candidate(text))
const admin = new Admin({ nameServers })
await admin.createTopic(values.cluster, topic, { queues: 8 })
const producer = new Producer({ group: 'PROXY_LOAD', nameServers })
await producer.start()

if (values.load === 'idle') {
  for (const proxy of proxies) console.log(proxy.name, `${Math.round(await idle(proxy))} KiB`)
} else {
  const inflight = values.load === 'single' ? 1 : Number(values.inflight)
  const rounds: Result[][] = []
  const direct: Result[] = []
  await Promise.all(proxies.map(warmUp))
  if (values.load === 'receive') {
    // A group starts with the messages sent after its first call.
    for (const proxy of proxies) void proxy.receive()
    await pause(1_000)
  }
  for (let round = 0; round < Number(values.rounds); round++) {
    if (values.load === 'receive') {
      const messages = Array.from({ length: 500 }, () => ({ topic, body }))
      for (let i = 0; i < 20 * seconds; i++)
        await Promise.all(messages.map(message => producer.send(message)))
    }
    const results: Result[] = []
    for (const proxy of round % 2 === 0 ? proxies : proxies.toReversed())
      results[proxies.indexOf(proxy)] = await measure(
        values.load === 'receive' ? proxy.receive : proxy.send,
        inflight,
        proxy.pid
      )
    rounds.push(results)
    if (values.load === 'single') {
      const send: Work = () => producer.send({ topic, body }).then(() => 1)
      direct.push(await measure(send, 1, null))
    }
  }
  const show = (name: string, results: readonly Result[]): void => {
    const of = (key: keyof Result): number => median(results.map(result => result[key]))
    const micros = of('micros').toFixed(0)
    console.log(
      `${name}: ${of('perSecond').toFixed(0)} a second, ${micros} µs each, p50 ${of('p50Ms').toFixed(2)} ms`
    )
  }
  for (const [i, proxy] of proxies.entries()) {
    show(
      proxy.name,
      rounds.map(results => results[i]!)
    )
    const ratios = rounds.map(results => results[i]!.micros / results[0]!.micros)
    console.log(`  µs by round: ${rounds.map(results => results[i]!.micros.toFixed(0)).join(', ')}`)
    if (i > 0) console.log(`  × ${median(ratios).toFixed(2)} of the time of ${proxies[0]!.name}`)
  }
  if (direct.length > 0) show('without a proxy', direct)
}
for (const proxy of proxies) proxy.close()
await producer.close()
await admin.deleteTopic(values.cluster, topic)
await admin.close()
process.exit(0)
