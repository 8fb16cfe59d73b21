/**
 * Compares the client's typed API with the underlying RocketMQ classes in interleaved rounds: 1 KiB
 * of JSON with a schema against raw bytes. One broker runs in a separate process on this machine.
 * Prints messages a second, the client's CPU time per message, and the ratio of the medians.
 * "--nats" also runs the same tasks with the NATS client and a nats-server, which does not wait for
 * the disk.
 *
 *   npm run build -- --all && node build/bench/scenarios/client.js --seconds 2 --rounds 5
 */
import { fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { z } from 'zod'
import { LiveConfig, openBroker } from '../../src/broker/index.ts'
import { type Client, connect, Producer, PushConsumer, topic } from '../../src/client/index.ts'
import { NameServer, NamesrvConfig } from '../../src/namesrv/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { startNatsTasks } from '../peers/natsTasks.ts'
import { median } from '../report/figures.ts'

const OPEN_SENDS = 256
const BACKLOG = 40_000
const BODY_BYTES = 1_024

const { values } = parseArgs({
  options: {
    serve: { type: 'string' },
    nats: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '2' },
    rounds: { type: 'string', default: '5' }
  }
})
const seconds = Number(values.seconds)
const rounds = Number(values.rounds)

const Order = z.object({
  id: z.number(),
  total: z.number(),
  customer: z.object({ name: z.string(), city: z.string() }),
  note: z.string()
})
const Orders = topic('Orders', Order)

/** An order whose JSON has 1 KiB. */
function orderOf(id: number): z.infer<typeof Order> {
  const order = { id, total: 12.5, customer: { name: 'Ada Lovelace', city: 'London' }, note: '' }
  order.note = 'x'.repeat(BODY_BYTES - JSON.stringify(order).length)
  return order
}

interface Result {
  /** Messages a second. */
  readonly rate: number
  /** CPU time of the client, µs for each message. */
  readonly cpuUs: number
}

/** Runs `work`, which resolves to the number of its messages. */
async function measured(work: () => Promise<number>): Promise<Result> {
  const cpu = process.cpuUsage()
  const beganMs = performance.now()
  const count = await work()
  const tookMs = performance.now() - beganMs
  const { user, system } = process.cpuUsage(cpu)
  return { rate: (count / tookMs) * 1_000, cpuUs: (user + system) / count }
}

/** Keeps 256 sends open until the time is over. */
async function sends(send: (id: number) => Promise<unknown>): Promise<number> {
  const endMs = performance.now() + seconds * 1_000
  let count = 0
  const one = async (): Promise<void> => {
    while (performance.now() < endMs) await send(count++)
  }
  await Promise.all(Array.from({ length: OPEN_SENDS }, one))
  return count
}

/** Consumers that are being closed, which does not count. */
const closing: Promise<void>[] = []

/** Resolves when the whole backlog is consumed. */
async function receives(
  start: (seen: () => void) => Promise<{ close(): Promise<void> }>
): Promise<number> {
  let count = 0
  let done = (): void => {}
  const all = new Promise<void>(resolve => {
    done = resolve
  })
  const consumer = await start(() => {
    if (++count === BACKLOG) done()
  })
  await all
  closing.push(consumer.close())
  return BACKLOG
}

/** Runs both alternately; `other` names the first. */
async function compare(
  title: string,
  plain: () => Promise<number>,
  typed: () => Promise<number>,
  other: string = 'bytes'
): Promise<void> {
  const results: [Result[], Result[]] = [[], []]
  // The first round is for the compiler.
  for (let round = 0; round <= rounds; round++) {
    const turns = [plain, typed].entries()
    for (const [which, work] of round % 2 === 0 ? turns : [...turns].reverse()) {
      const result = await measured(work)
      if (round > 0) results[which]!.push(result)
    }
  }
  const of = (which: 0 | 1, read: (result: Result) => number): number =>
    median(results[which].map(read))
  const line = (which: 0 | 1): string =>
    `${of(which, each => each.rate).toFixed(0)}/s, ${of(which, each => each.cpuUs).toFixed(1)} µs`
  const ratio = of(1, each => each.rate) / of(0, each => each.rate)
  console.log(`${title}: ${other} ${line(0)}; typed ${line(1)}; ratio ${ratio.toFixed(2)}`)
}

async function serve(directory: string): Promise<void> {
  const platform = createRealPlatform()
  const names = new Map([
    ['listenPort', '0'],
    ['bindAddress', '127.0.0.1'],
    ['kvConfigPath', join(directory, 'kvConfig.json')]
  ])
  const files = { userHome: directory, rocketmqHome: directory, configFile: join(directory, 'ns') }
  const server = new NameServer(NamesrvConfig.parse(names, files), platform, silentLogger)
  await server.start()
  const nameServer = `127.0.0.1:${server.port}`
  const entries = Object.entries({
    listenPort: '0',
    bindAddress: '127.0.0.1',
    brokerIP1: '127.0.0.1',
    namesrvAddr: nameServer,
    storePathRootDir: join(directory, 'store')
  })
  const broker = await openBroker(new LiveConfig(entries, {}, platform), platform, silentLogger)
  await broker.start()
  process.send!(nameServer)
}

/** One request after the other until the time is over. */
async function asks(invoke: () => Promise<unknown>): Promise<number> {
  const endMs = performance.now() + seconds * 1_000
  let count = 0
  for (; performance.now() < endMs; count++) await invoke()
  return count
}

/** The tasks that both clients can do; for retries with growing waits and transactions see docs/guides/node/README.md. */
async function besideNats(mq: Client, directory: string): Promise<void> {
  const nats = await startNatsTasks(directory)
  if (nats === null) throw new Error('nats-server is not installed: set NATS_SERVER')
  const order = orderOf(1)
  await compare(
    'send',
    () => sends(() => nats.send(order)),
    () => sends(() => mq.send(Orders, order)),
    'NATS'
  )
  for (let sent = 0; sent < BACKLOG; sent += 1_000)
    await Promise.all(Array.from({ length: 1_000 }, () => nats.send(order)))
  let group = 0
  const backlog = { ...Orders, name: 'Backlog' }
  await compare(
    'receive and acknowledge',
    () => nats.receive(BACKLOG),
    () =>
      receives(seen =>
        mq.consume(backlog, { group: `nats_${group++}`, consumeFrom: 'first' }, async () => seen())
      ),
    'NATS'
  )
  await mq.respond('PriceAsked', { group: 'prices' }, () => ({ price: 5 }))
  await compare(
    'request and reply, one at a time',
    () => asks(() => nats.invoke({ id: 1 })),
    () => asks(() => mq.request('PriceAsked', { id: 1 })),
    'NATS'
  )
  await nats.close()
}

async function run(nameServers: string, directory: string): Promise<void> {
  const producer = new Producer({ nameServers, group: 'bench' })
  await producer.start()
  const mq = await connect(nameServers)
  const bytes = Buffer.from(JSON.stringify(orderOf(1)))
  await compare(
    'send',
    () => sends(() => producer.send({ topic: 'Orders', body: bytes })),
    () => {
      const order = orderOf(1)
      return sends(() => mq.send(Orders, order))
    }
  )
  for (let sent = 0; sent < BACKLOG; sent += 1_000) {
    const some = Array.from({ length: 1_000 }, () =>
      mq.send({ ...Orders, name: 'Backlog' }, orderOf(1))
    )
    await Promise.all(some)
  }
  let group = 0
  await compare(
    'receive',
    () =>
      receives(async seen => {
        const consumer = new PushConsumer({
          nameServers,
          group: `bytes_${group++}`,
          consumeFrom: 'first',
          listener: async () => seen()
        })
        consumer.subscribe('Backlog')
        await consumer.start()
        return consumer
      }),
    () =>
      receives(seen =>
        mq.consume(
          { ...Orders, name: 'Backlog' },
          { group: `typed_${group++}`, consumeFrom: 'first' },
          async () => seen()
        )
      )
  )
  if (values.nats) await besideNats(mq, directory)
  await Promise.all(closing)
  await mq.close()
  await producer.close()
}

if (values.serve !== undefined) await serve(values.serve)
else {
  const directory = mkdtempSync(join(tmpdir(), 'ledgermq-client-'))
  const server = fork(fileURLToPath(import.meta.url), ['--serve', directory])
  try {
    const started = new Promise<string>(resolve => server.once('message', resolve as () => void))
    await run(await started, directory)
  } finally {
    server.kill('SIGKILL')
    rmSync(directory, { recursive: true })
  }
}
