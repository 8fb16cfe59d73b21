// tier: thorough (runs other programs); needs: own-process, root, keepalived
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { Producer, PushConsumer } from '../../src/client/index.ts'
import { Fixture } from './fixture.ts'
import type { Balancer } from './leaderAddress.ts'
import { missingForNamespaces, runInNamespaces } from './namespaces.ts'

/** Time limit for clients to recover, ms. On their own, they look up the new leader after 30 s. */
const AGAIN_MS = 20_000
const PAUSE_MS = 10
const ABANDONED_MS = 30_000
const TIMEOUT_MS = 480_000

const reason = missingForNamespaces()
if (reason !== null) t.test('an address that follows the leader', { skip: reason }, async () => {})
else {
  const status = runInNamespaces()
  if (status !== null) process.exit(status)
  t.test('HAProxy leads clients to the leader', t => survives(t, 'haproxy'))
  t.test('keepalived leads clients to the leader', t => survives(t, 'keepalived'))
}

/** Kills the leader's processes, then cuts the next leader off. */
async function survives(t: import('tap').Test, kind: Balancer): Promise<void> {
  t.setTimeout(TIMEOUT_MS)
  const fixture = await Fixture.open(mkdtempSync(join(tmpdir(), 'ledgermq-')), kind)
  t.teardown(() => fixture.close())
  await fixture.leader()
  const { nameServer: nameServers } = fixture
  const producer = new Producer({ producerGroup: 'P', nameServers })
  t.teardown(() => producer.close())
  await producer.start()
  const received = new Set<string>()
  const consumer = new PushConsumer({
    group: 'C',
    nameServers,
    consumeFrom: 'first',
    listener(messages) {
      for (const { body } of messages) received.add(body.toString())
    }
  })
  t.teardown(() => consumer.close())
  consumer.subscribe('T')
  const acknowledged: string[] = []
  let number = 0
  /** Resolves when a message was acknowledged, to the time that it took, ms. */
  const send = async (): Promise<number> => {
    const beganMs = performance.now()
    for (;;) {
      const body = `m${number++}`
      try {
        await producer.send({ topic: 'T', body })
        acknowledged.push(body)
        return performance.now() - beganMs
      } catch (error) {
        if (performance.now() - beganMs > ABANDONED_MS) throw error
        await pause()
      }
    }
  }
  await send()
  await consumer.start()
  for (const strike of ['kill', 'cut'] as const) {
    const leader = await fixture.leader()
    await send()
    await fixture[strike](leader)
    const tookMs = Math.round(await send())
    t.ok(tookMs < AGAIN_MS, `${strike}: sends succeed again after ${tookMs} ms`)
    if (strike === 'kill') fixture.start(leader)
    else await fixture.heal(leader)
  }
  while (!acknowledged.every(body => received.has(body))) await pause()
  t.pass(`all ${acknowledged.length} acknowledged messages are received`)
}

function pause(): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, PAUSE_MS))
}
