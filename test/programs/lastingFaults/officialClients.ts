/** Rows with RocketMQ's own clients and their default settings. They need a JDK 17 and Maven. */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { sharedNowMs } from '../chaos/events.ts'
import { pause } from '../chaos/topics.ts'
import {
  buildDefaultClients,
  buildJava,
  classPathOf,
  DefaultClients,
  interopFolder,
  topicsOf
} from '../interop/defaultClients.ts'
import type { Cluster } from './cluster.ts'
import type { FaultContext, LastingFault, Row } from './row.ts'

const GRPC_BUILD = interopFolder('grpc/java')
const GRPC_TOPIC = 'Grpc'
const GRPC_PAUSE_MS = 50
const PROXY = '127.0.0.1:8081'

/** Returns variants of `row` with these clients in addition: their deliveries count too. */
export function withOfficialClients(row: Row): Row[] {
  const variant = (name: string, client: string, start: Start): Row => ({
    ...row,
    name: `${row.name}-${name}`,
    title: `${row.title}, ${client}`,
    async prepare(cluster) {
      const observe = await start(cluster)
      const fault = await row.prepare(cluster)
      return async moment => (await Promise.all([observe(moment), fault(moment)]))[0]
    }
  })
  return [
    ...['4.9.8', '5.5.0'].map(version => ({
      ...variant(`java-${version}`, `Java client ${version}`, each => startJava(each, version)),
      topics: topicsOf(version),
      install: () => buildDefaultClients(version)
    })),
    {
      ...variant('grpc', 'gRPC client for Java', startGrpc),
      ownOnly: true,
      topics: [GRPC_TOPIC],
      install: () => buildJava('test/programs/interop/grpc/java', GRPC_BUILD)
    }
  ]
}

type Start = (cluster: Cluster) => Promise<LastingFault>

async function untilEnd({ lasts }: FaultContext): Promise<void> {
  while (lasts()) await pause(100)
}

async function startJava(cluster: Cluster, version: string): Promise<LastingFault> {
  const clients = await DefaultClients.start(version, cluster.nameServers)
  return async moment => {
    clients.mark()
    await untilEnd(moment)
    const results = await clients.results()
    const missing = results.reduce((sum, each) => sum + each.missing, 0)
    if (missing > 0) throw new Error(`the Java client did not receive ${missing} messages`)
    for (const { silencesMs } of results) moment.delivered(silencesMs[1]!)
    return `${results.reduce((sum, each) => sum + each.failed, 0)} of its sends failed`
  }
}

async function startGrpc(cluster: Cluster): Promise<LastingFault> {
  const { launcher } = cluster.nodes
  launcher.launch('proxy', ['bin/mqproxy', '-n', cluster.nameServers], { HOME: cluster.directory })
  if (!(await launcher.says('proxy', 'startup successfully')))
    throw new Error(launcher.output('proxy'))
  const sentMs = new Map<string, number>()
  const receivedMs = new Map<string, number>()
  let failed = 0
  const record = (line: string): void => {
    const [word, body = ''] = line.split(' ')
    if (word === 'sent') sentMs.set(body, sharedNowMs())
    else if (word === 'failed') failed += 1
    else if (word === 'got' && !receivedMs.has(body)) receivedMs.set(body, sharedNowMs())
  }
  const run = (...words: string[]): NodeJS.WritableStream => {
    const options = ['-Xmx128m', '-XX:+UseSerialGC', `-Duser.home=${cluster.directory}`]
    const args = [...options, '-cp', classPathOf(GRPC_BUILD), 'GrpcClient', PROXY, ...words]
    const child = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    createInterface({ input: child.stdout }).on('line', record)
    return child.stdin
  }
  const producer = run('send', GRPC_TOPIC)
  run('push', 'GrpcGroup', GRPC_TOPIC)
  let count = 0
  const send = async (): Promise<void> => {
    if (count === sentMs.size + failed) producer.write(`${GRPC_TOPIC} m${count++}\n`)
    await pause(GRPC_PAUSE_MS)
  }
  // A new group starts with the messages sent after its first request.
  await cluster.until('a gRPC delivery', () => send().then(() => receivedMs.size > 0))
  return async moment => {
    const startMs = sharedNowMs()
    while (moment.lasts()) await send()
    const during = [...sentMs].filter(([, atMs]) => atMs >= startMs)
    await cluster.until('all gRPC deliveries', async () =>
      during.every(([body]) => receivedMs.has(body))
    )
    for (const [body, atMs] of during) moment.delivered(receivedMs.get(body)! - atMs)
    return `${failed} of its ${during.length + failed} sends failed`
  }
}
