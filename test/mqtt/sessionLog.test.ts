// tier: default
import t from 'tap'
import type { Peers } from '../../src/gateway/index.ts'
import type { Account } from '../../src/mqtt/account.ts'
import type { ReadTopics } from '../../src/mqtt/delivery/readTopics.ts'
import type { MqttMessage } from '../../src/mqtt/packets/message.ts'
import { MqttSession } from '../../src/mqtt/sessions/session.ts'
import { SessionLog, type SessionLogHost } from '../../src/mqtt/sessions/sessionLog.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** Sessions in the brokers' log, and all owners that the device's one has had. */
class Brokers {
  readonly owners: string[] = []
  value: string | undefined = undefined

  async change({ value, version }: { value: string; version: string }) {
    const present = this.value
    if ((present?.slice(0, present.indexOf(' ')) ?? '') !== version) return { value: present }
    this.value = value
    this.owners.push(JSON.parse(value.slice(value.indexOf(' '))).owner)
    return null
  }

  async read(): Promise<string | undefined> {
    return this.value
  }
}

function gateway(id: string, brokers: Brokers) {
  const lost: MqttSession[] = []
  const log = new SessionLog({
    clock: new FakeClock(),
    logger: silentLogger,
    storages: { home: brokers } as unknown as SessionLogHost['storages'],
    readTopics: {} as ReadTopics<MqttSession>,
    gateways: { id, round: 1 } as Peers,
    lost: session => lost.push(session),
    released: () => {},
    tooLarge: () => {}
  })
  const session = new MqttSession('device', {
    save: each => log.save(each),
    onCapacity: () => {},
    readRetained: async () => null,
    linked: () => {},
    mayRead: async () => true
  })
  session.expirySeconds = 100
  return { log, lost, session }
}

t.test('a released session is not reclaimed by a late save', async t => {
  const brokers = new Brokers()
  const { log, lost, session } = gateway('here', brokers)
  // One save is in progress, one waits for it, and one starts later.
  const saves = [session.save(), session.save()]
  const released = log.release(session)
  saves.push(session.save())
  await Promise.all([...saves, released])
  await session.save()
  t.strictSame(brokers.owners, ['here', ''])
  t.ok(lost.includes(session))
})

t.test('a session that another gateway has taken is not replaced by late saves', async t => {
  const brokers = new Brokers()
  const { lost, session } = gateway('here', brokers)
  await session.save()
  const there = gateway('there', brokers)
  there.session.version = (await there.log.read('device'))?.version ?? ''
  await there.session.save()
  await Promise.all([session.save(), session.save()])
  await session.save()
  t.strictSame(brokers.owners, ['here', 'there'])
  t.ok(lost.includes(session))
})

t.test('another gateway does not repeat retained messages of QoS 0', async t => {
  const brokers = new Brokers()
  const { log, session } = gateway('here', brokers)
  const link = { receiveMaximum: 9, isBackpressured: true, publish: () => true, release() {} }
  session.attach({ ...link, takenOver() {}, confirm() {} }, {} as Account)
  const grant = { qos: 1, retainAsPublished: false, identifiers: [] } as const
  for (const qos of [0, 1] as const)
    session.outbox.offerRetained(
      { topic: `qos${qos}`, qos, payload: Buffer.alloc(1) } as MqttMessage,
      grant
    )
  await session.save()
  t.strictSame((await log.read('device'))?.record.backlog, [['qos1', -1, 1]])
})
