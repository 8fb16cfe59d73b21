/** Pulsar standalone from Maven Central, with Key_Shared consumers of its Java client. */
import { spawn } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Children, freePorts, until } from '../harness/system.ts'
import type { KeyLoad, KeySide, OrderCheck } from '../loads/keyLoad.ts'
import { JAVA_17_FLAGS, mavenClassPath } from './rocketmq.ts'

const START_TIMEOUT_MS = 300_000
const FLAGS = [
  ...JAVA_17_FLAGS,
  ...['java.io', 'java.lang', 'java.util.zip', 'sun.net', 'jdk.internal.misc'].map(
    name => `--add-opens=java.base/${name}=ALL-UNNAMED`
  ),
  '--add-opens=java.management/sun.management=ALL-UNNAMED'
]

/** Starts one broker with one bookie, which keeps a single copy of each message. */
export async function startPulsar(
  version: string,
  load: KeyLoad,
  directory: string
): Promise<KeySide> {
  const classPath = await mavenClassPath('pulsar', version)
  if ('reason' in classPath) throw new Error(classPath.reason)
  const port = await freePorts(3)
  const config = join(directory, 'standalone.conf')
  await writeFile(config, settings(port))
  const children = new Children()
  const java = [...FLAGS, '-cp', classPath.text]
  const server = [
    ...['org.apache.pulsar.PulsarStandaloneStarter', '--config', config],
    ...['--no-functions-worker', '--no-stream-storage', '--bookkeeper-port', String(port + 2)],
    ...['--metadata-dir', join(directory, 'metadata'), '--bookkeeper-dir', join(directory, 'data')]
  ]
  children.spawn('java', ['-Xmx1g', ...java, ...server], join(directory, 'pulsar.out'))
  const admin = `http://127.0.0.1:${port + 1}/admin/v2`
  await until(START_TIMEOUT_MS, async () =>
    (await fetch(`${admin}/namespaces/public/default`)).ok ? true : null
  )
  const program = ['bench/peers/KeyShared.java', `pulsar://127.0.0.1:${port}`, String(load.workMs)]
  const client = spawn('java', ['-Xmx1g', ...java, ...program], {
    stdio: ['pipe', 'pipe', 'inherit']
  })
  children.add(client)
  let check: OrderCheck | null = null
  let responded = (): void => {}
  createInterface({ input: client.stdout }).on('line', line => {
    const [word, key, number] = line.split(' ')
    if (word === 'ok') responded()
    else if (word === 'begin' || word === 'end') check?.[word](Number(key), Number(number))
  })
  const ended = new Promise<never>((_, reject) =>
    client.once('exit', () => reject(new Error("Pulsar's client has ended")))
  )
  ended.catch(() => {})
  const report = (line: string): Promise<void> => {
    client.stdin.write(`${line}\n`)
    return Promise.race([ended, new Promise<void>(resolve => (responded = resolve))])
  }
  return {
    name: `Pulsar ${version} standalone, Key_Shared`,
    parallelMax: Number.POSITIVE_INFINITY,
    async fill({ topic, rounds, stuckKeys }, given) {
      const made = await fetch(`${admin}/persistent/public/default/${topic}/partitions`, {
        method: 'PUT',
        headers: { 'content-type': 'application/json' },
        body: String(load.queues)
      })
      if (!made.ok) throw new Error(`Pulsar rejects the topic: ${await made.text()}`)
      await report(`fill ${topic} ${load.keys} ${rounds} ${stuckKeys}`)
      check = given
    },
    resize: consumers => report(`consumers ${consumers}`),
    stop: () => children.stop()
  }
}

function settings(port: number): string {
  return `clusterName=standalone
advertisedAddress=127.0.0.1
bindAddress=127.0.0.1
brokerServicePort=${port}
webServicePort=${port + 1}
managedLedgerDefaultEnsembleSize=1
managedLedgerDefaultWriteQuorum=1
managedLedgerDefaultAckQuorum=1
loadManagerClassName=org.apache.pulsar.broker.loadbalance.NoopLoadManager
loadBalancerEnabled=false
allowLoopback=true
diskUsageThreshold=0.99
diskUsageWarnThreshold=0.99
`
}
