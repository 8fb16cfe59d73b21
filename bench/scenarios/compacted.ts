/**
 * Compares the memory of one broker with many keys in a compacted topic to one NATS server with as
 * many in a key-value bucket. Linux only.
 *
 *   node build/bench/scenarios/compacted.js [--keys 10000000] [--size 64] [--only ledgermq|nats]
 *
 * Each key gets one value, in scattered order. Memory is read when the server is idle, and again
 * after a restart and some reads. NATS is NATS_SERVER, or `nats-server` on the PATH.
 */
import { type ChildProcess, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { connect, type NatsConnection } from 'nats'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import {
  encodeBatch,
  encodeProperties,
  RequestCode,
  ResponseCode,
  request,
  Version
} from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { Brokers } from '../brokers.ts'
import { anonymousMb, cpuSeconds, peakMb, residentMb, rested } from '../harness/processes.ts'
import { Children, freePorts, makeDirectory, until } from '../harness/system.ts'
import { sendFields, untilServed } from '../loads/probe.ts'
import { pause } from '../loads/rateLimitedSends.ts'

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: '10000000' },
    size: { type: 'string', default: '64' },
    only: { type: 'string' }
  }
})
const keys = Number(options.keys)
const value = Buffer.alloc(Number(options.size), 'v')
const NAME = 'Table'
const BATCH = 1_000
const READS = 1_000
const TIMEOUT_MS = 300_000
const BUSY_PAUSE_MS = 20
/** A prime above any number of keys: its multiples visit each key once. */
const STRIDE = 179_424_673

interface Server {
  readonly name: string
  pid(): string
  /** Resolves when all of them are stored. */
  put(keys: readonly string[]): Promise<void>
  has(key: string): Promise<boolean>
  restart(): Promise<void>
  stop(): Promise<void>
}

function keyOf(i: number): string {
  return `device-${(i * (STRIDE % keys)) % keys}`
}

async function startLedgerMq(): Promise<Server> {
  const settings = { flushDiskType: 'ASYNC_FLUSH' }
  const brokers = await Brokers.start({ name: 'compacted', members: 1, settings })
  const { clock, network } = createRealPlatform()
  const client = new RemotingClient({ clock, network, logger: silentLogger })
  const invoke = async (
    code: number,
    fields: Record<string, string>,
    body: Buffer | null = null
  ) => {
    for (; ; await pause(BUSY_PAUSE_MS)) {
      const command = { ...request(code, fields, body), version: Version.V5_0_0 }
      const response = await client.invoke(brokers.addresses[0]!, command, TIMEOUT_MS)
      if (response.code === ResponseCode.SUCCESS) return response
      if (response.code !== ResponseCode.SYSTEM_BUSY) throw new Error(`${response.remark}`)
    }
  }
  await untilServed(client, brokers.addresses, 'Probe', TIMEOUT_MS)
  await invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
    ...{ topic: NAME, readQueueNums: '1', writeQueueNums: '1', perm: '6' },
    attributes: '+cleanup.policy=COMPACTION'
  })
  return {
    name: 'LedgerMQ',
    pid: () => brokers.pid(0),
    async put(names) {
      const batch = names.map(name => ({
        flag: 0,
        body: value,
        properties: encodeProperties([['KEYS', name]])
      }))
      await invoke(RequestCode.SEND_BATCH_MESSAGE, sendFields(NAME, 0, true), encodeBatch(batch))
    },
    async has(key) {
      const times = { beginTimestamp: '0', endTimestamp: String(Number.MAX_SAFE_INTEGER) }
      const fields = { topic: NAME, key, maxNum: '1', ...times }
      return (await invoke(RequestCode.QUERY_MESSAGE, fields)).body?.includes(value) === true
    },
    async restart() {
      await brokers.endMember(0, 'SIGTERM')
      brokers.startMember(0)
      await untilServed(client, brokers.addresses, 'Probe', TIMEOUT_MS)
    },
    async stop() {
      await client.close()
      await brokers.end()
    }
  }
}

async function startNats(): Promise<Server> {
  const program = process.env['NATS_SERVER'] ?? 'nats-server'
  const version = /v(\d\S*)/.exec(String(execFileSync(program, ['--version'])))?.[1]
  const directory = await makeDirectory('nats')
  const port = await freePorts(1)
  const children = new Children()
  let child: ChildProcess
  let connection: NatsConnection
  const start = async () => {
    const args = ['-a', '127.0.0.1', '-p', String(port), '-js', '-sd', directory]
    child = children.spawn(program, args, `${directory}/log`)
    connection = await until(TIMEOUT_MS, () => connect({ port, reconnect: false }))
    return await until(TIMEOUT_MS, () =>
      connection.jetstream({ timeout: TIMEOUT_MS }).views.kv(NAME, { history: 1 })
    )
  }
  let bucket = await start()
  let stored = 0
  return {
    name: `NATS ${version} KV`,
    pid: () => String(child.pid),
    async put(names) {
      // The stream takes them in order, so the revision of the last one confirms all.
      for (const name of names.slice(0, -1)) connection.publish(`$KV.${NAME}.${name}`, value)
      stored += names.length
      const revision = await bucket.put(names.at(-1)!, value)
      if (revision !== stored) throw new Error(`NATS has ${revision} values, not ${stored}`)
    },
    has: async key => (await bucket.get(key)) !== null,
    async restart() {
      await connection.close()
      child.kill('SIGTERM')
      await once(child, 'exit')
      bucket = await start()
    },
    async stop() {
      await connection.close()
      await children.stop()
      await rm(directory, { recursive: true, force: true })
    }
  }
}

async function measure(server: Server): Promise<void> {
  const seconds = async (work: () => Promise<void>): Promise<string> => {
    const startedMs = performance.now()
    await work()
    return `${((performance.now() - startedMs) / 1_000).toFixed(1)} s`
  }
  const report = async (what: string): Promise<void> => {
    const pid = server.pid()
    await rested(pid)
    const cells = [residentMb(pid), anonymousMb(pid), peakMb(pid), cpuSeconds(pid).toFixed(0)]
    process.stdout.write(`| ${server.name} | ${what} | ${cells.join(' | ')} |\n`)
  }
  try {
    const filled = await seconds(async () => {
      for (let from = 0; from < keys; from += BATCH)
        await server.put(
          Array.from({ length: Math.min(BATCH, keys - from) }, (_, i) => keyOf(from + i))
        )
    })
    await report(`filled in ${filled}`)
    const restarted = await seconds(() => server.restart())
    for (let i = 0; i < READS; i++) {
      const key = keyOf(Math.floor((i * keys) / READS))
      if (!(await server.has(key))) throw new Error(`${server.name} has lost ${key}`)
    }
    await report(`restarted in ${restarted}`)
  } finally {
    await server.stop()
  }
}

process.stdout.write(
  `| ${keys} keys, ${value.length} B each | | resident, MiB | of that in no file | peak | CPU, s |\n` +
    '|---|---|---|---|---|---|\n'
)
if (options.only !== 'nats') await measure(await startLedgerMq())
if (options.only !== 'ledgermq') await measure(await startNats())
