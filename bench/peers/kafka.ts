import { execFile, spawn } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import type { Load, Timing } from '../harness/options.ts'
import { costs, cpuOf, watchedProcesses } from '../harness/processes.ts'
import { Children, freePorts, makeDirectory, type System } from '../harness/system.ts'
import { JVM_WARM_UP_SECONDS } from '../harness/warmUp.ts'
import type { Report } from '../loads/window.ts'
import { mavenClassPath } from './rocketmq.ts'

const exec = promisify(execFile)
const VERSION = '4.4.0'
const CLUSTER_ID = 'bGVkZ2VybXEtYmVuY2gtMQ'
/** Names for the report only: Kafka chooses a leader for each partition. */
const NODES = ['leader', 'follower1', 'follower2']
/** The heap of Kafka's own start script. */
const HEAP = ['-Xms1g', '-Xmx1g']
/** Kafka's producer builds batches itself: it needs many open messages and time to collect them. */
const FOR_THROUGHPUT = { open: 16_384, lingerMs: 5, partitions: 3 }

/** Returns one Kafka cluster as two systems: topics with an fsync for each write, and without. */
export function kafkaSystems(): System[] {
  const cluster = new Kafka()
  let started: Promise<string | null> | undefined
  let stopped: Promise<void> | undefined
  return [false, true].map(fsync => ({
    name: `Kafka ${VERSION}, ${fsync ? 'fsync' : 'no fsync'}`,
    space: 'fresh',
    warmUpSecondsMin: JVM_WARM_UP_SECONDS,
    start: () => (started ??= cluster.start()),
    measure: (load, timing) => cluster.measure(load, timing, fsync),
    stop: () => (stopped ??= cluster.stop())
  }))
}

/** Three KRaft nodes that are broker and controller at once, and KafkaLoad.java as their client. */
class Kafka {
  readonly #children = new Children()
  #directory = ''
  readonly #pids: string[] = []
  #client!: { pid: string; write(line: string): void; read(): Promise<string> }

  async start(): Promise<string | null> {
    const classPath = await mavenClassPath('kafka', VERSION)
    if ('reason' in classPath) return classPath.reason
    this.#directory = await makeDirectory('kafka')
    const port = await freePorts(2 * NODES.length)
    const java = [...HEAP, '-cp', classPath.text]
    await Promise.all(
      NODES.map(async (name, id) => {
        const file = join(this.#directory, `${id}.properties`)
        await writeFile(file, this.#config(id, port))
        const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', file]
        await exec('java', [...java, ...format])
        const { pid } = this.#children.spawn('java', [...java, 'kafka.Kafka', file], `${file}.out`)
        this.#pids.push(`${name}=${pid}`)
      })
    )
    const child = spawn('java', [...java, 'bench/peers/KafkaLoad.java', `127.0.0.1:${port}`])
    this.#children.add(child)
    let errors = ''
    child.stderr.on('data', chunk => {
      errors += chunk
    })
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    this.#client = {
      pid: String(child.pid),
      write: line => child.stdin.write(`${line}\n`),
      async read() {
        const { done, value } = await lines.next()
        if (done) throw new Error(`Kafka's client has ended: ${errors}`)
        return value
      }
    }
    await this.#client.read()
    return null
  }

  /** Returns null for an open loop, which the client does not have. */
  async measure(load: Load, timing: Timing, fsync: boolean): Promise<Report | null> {
    if (timing.rate !== null) return null
    // With few messages in flight, one partition yields the largest batches.
    const { open, lingerMs, partitions } =
      load.batch > 1
        ? FOR_THROUGHPUT
        : { open: load.connections * load.inflight, lingerMs: 0, partitions: 1 }
    const times = [timing.warmupSeconds, timing.seconds].map(seconds => Math.round(seconds * 1000))
    const topic = [`${load.topic}-${fsync}`, fsync, partitions]
    this.#client.write([...topic, load.sizeBytes, open, lingerMs, ...times].join(' '))
    await this.#client.read()
    const watched = watchedProcesses(this.#pids, this.#client.pid)
    const before = cpuOf(watched)
    const numbers = (await this.#client.read()).split(' ').map(Number)
    const [acknowledged = 0, rejected = 0, p50 = 0, p99 = 0, p999 = 0] = numbers
    return {
      messagesPerSecond: Math.round(acknowledged / timing.seconds),
      p50Ms: p50 / 1000,
      p99Ms: p99 / 1000,
      p999Ms: p999 / 1000,
      refused: rejected,
      ...costs(watched, before, acknowledged)
    }
  }

  async stop(): Promise<void> {
    await this.#children.stop()
    if (this.#directory !== '') await rm(this.#directory, { recursive: true, force: true })
  }

  #config(id: number, firstPort: number): string {
    const controller = (node: number): string => `127.0.0.1:${firstPort + NODES.length + node}`
    return `process.roles=broker,controller
node.id=${id}
controller.quorum.voters=${NODES.map((_, node) => `${node}@${controller(node)}`).join(',')}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:${firstPort + id},CONTROLLER://${controller(id)}
log.dirs=${join(this.#directory, `n${id}`)}
min.insync.replicas=2
controlled.shutdown.enable=false
`
  }
}
