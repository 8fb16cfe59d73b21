/**
 * The OpenMessaging Benchmark against three brokers, with its own driver and workload files:
 *
 *   node build/bench/scenarios/openMessaging.js CHECKOUT [--driver rocketmq|rocketmq5]
 *     [--workload 1-topic-16-partitions-1kb] [--rate N] [--minutes N] [--warm-up MINUTES]
 *     [--topics N] [--queues N] [--groups-per-topic N] [--rocketmq VERSION]
 *
 * Only the addresses and the cluster's name in the driver file are replaced. `rocketmq5` uses gRPC, through our
 * proxy. bench/results/kinds.md says how to build the checkout. With `--rocketmq`, its controller mode
 * and its proxy replace ours.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { ours, startProxy, theirs } from '../clusters/proxied.ts'
import { Children, makeDirectory } from '../harness/system.ts'

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    driver: { type: 'string', default: 'rocketmq' },
    workload: { type: 'string', default: '1-topic-16-partitions-1kb' },
    rate: { type: 'string' },
    topics: { type: 'string' },
    queues: { type: 'string' },
    'groups-per-topic': { type: 'string' },
    rocketmq: { type: 'string' },
    minutes: { type: 'string' },
    'warm-up': { type: 'string' }
  }
})
if (positionals.length !== 1) {
  console.error('Give the directory of a built checkout of openmessaging/benchmark.')
  process.exit(2)
}
const checkout = resolve(positionals[0]!)
const directory = await makeDirectory('omb')

/** Copies a YAML file of the checkout with these keys replaced. Returns the copy's path. */
async function copyWith(file: string, keys: Record<string, string | undefined>): Promise<string> {
  const given = Object.entries(keys).filter(([, value]) => value !== undefined)
  const lines = (await readFile(join(checkout, file), 'utf8'))
    .split('\n')
    .filter(line => !given.some(([key]) => line.startsWith(`${key}:`)))
  const copy = join(directory, file.replaceAll('/', '-'))
  await writeFile(copy, [...lines, ...given.map(([key, value]) => `${key}: ${value}`)].join('\n'))
  return copy
}

const children = new Children()
const cluster = await (options.rocketmq === undefined
  ? ours()
  : theirs(options.rocketmq, directory, 'controller'))
try {
  const keys: Record<string, string> = {
    namesrvAddr: cluster.nameServer,
    clusterName: cluster.cluster
  }
  if (options.driver === 'rocketmq5') {
    keys['grpcEndpoint'] = `127.0.0.1:${(await startProxy(cluster, children, directory)).port}`
  }
  const driver = await copyWith(`driver-${options.driver}/rocketmq.yaml`, keys)
  const workload = await copyWith(`workloads/${options.workload}.yaml`, {
    topics: options.topics,
    partitionsPerTopic: options.queues,
    subscriptionsPerTopic: options['groups-per-topic'],
    producerRate: options.rate,
    testDurationMinutes: options.minutes,
    warmupDurationMinutes: options['warm-up']
  })
  const framework = join(checkout, 'benchmark-framework')
  const listed = (await readFile(join(framework, 'target/classpath.txt'), 'utf8')).trim().split(':')
  // rocketmq-proto has gRPC stubs with the same names, which do not fit the client's shaded gRPC.
  const jars = [
    ...new Set([...listed.filter(jar => jar.includes('rocketmq-client-java')), ...listed])
  ]
  const args = [
    ...[
      '-Xmx2g',
      `-Duser.home=${directory}`,
      '-cp',
      `${framework}/target/classes:${jars.join(':')}`
    ],
    ...['io.openmessaging.benchmark.Benchmark', '--drivers', driver, workload]
  ]
  const java = spawn('java', args, { cwd: checkout, stdio: ['ignore', 'inherit', 'inherit'] })
  children.add(java)
  const [code] = await once(java, 'exit')
  process.exitCode = code ?? 1
} finally {
  await children.stop()
  await cluster.stop()
  await rm(directory, { recursive: true, force: true })
}
