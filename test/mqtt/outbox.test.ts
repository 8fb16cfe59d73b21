// tier: default
import t from 'tap'
import { SharedBytes } from '../../src/gateway/index.ts'
import { BacklogCache } from '../../src/mqtt/delivery/backlogCache.ts'
import { Outbox, type OutboxHost } from '../../src/mqtt/delivery/outbox.ts'
import type { Source } from '../../src/mqtt/delivery/source.ts'
import type { MqttMessage } from '../../src/mqtt/packets/message.ts'
import { MemoryShare } from '../../src/platform/index.ts'

const source = {} as Source<object>

function message(text: string, qos: 0 | 1 | 2): MqttMessage {
  const payload = Buffer.from(text)
  const times = { bornMs: 0, expiresMs: null }
  return { topic: 'a', payload, qos, retain: false, publisher: null, properties: null, ...times }
}

/** The outbox of a client that takes one message of QoS 1 at a time, and what it was sent. */
function connected(save: OutboxHost['save'] = () => null) {
  const host = { save, changed() {}, onCapacity() {} } as Partial<OutboxHost> as OutboxHost
  const outbox = new Outbox<object>(host)
  const sent: string[] = []
  const link = {
    receiveMaximum: 1,
    isBackpressured: false,
    publish: ({ payload }: MqttMessage) => sent.push(payload.toString()) > 0,
    release() {}
  }
  outbox.attach(link)
  const grant = { qos: 2, retainAsPublished: false, identifiers: [] } as const
  return {
    outbox,
    link,
    sent,
    arrives: (text: string, qos: 0 | 1 | 2) => outbox.offer(source, 0, message(text, qos), grant),
    retained: (text: string, qos: 0 | 1) => outbox.offerRetained(message(text, qos), grant)
  }
}

t.test('messages of QoS 0 do not wait for an acknowledgement', async t => {
  const { outbox, link, sent, arrives, retained } = connected()
  arrives('task', 1)
  // The client asks for its settings while it works.
  retained('settings', 0)
  t.strictSame(sent, ['task', 'settings'])
  link.isBackpressured = true
  retained('more', 0)
  link.isBackpressured = false
  outbox.pump()
  t.strictSame(sent, ['task', 'settings', 'more'])
})

t.test('QoS 0 messages keep their order after retained ones', async t => {
  const { outbox, link, sent, arrives, retained } = connected()
  arrives('task', 1)
  link.isBackpressured = true
  retained('retained', 0)
  arrives('next task', 1)
  arrives('old', 0)
  link.isBackpressured = false
  outbox.pump()
  arrives('new', 0)
  outbox.acknowledged(1)
  arrives('newest', 0)
  t.strictSame(sent, ['task', 'retained', 'next task', 'old', 'new', 'newest'])
})

t.test('a client that is away keeps its share of positions, and then searches', async t => {
  let isRoomy = false
  const host = {
    offlinePositionsMax: 0,
    onCapacity: () => (isRoomy = true)
  } as unknown as OutboxHost
  const outbox = new Outbox<object>(host)
  const grant = { qos: 1, retainAsPublished: false, identifiers: [] } as const
  t.equal(outbox.offer(source, 0, message('news', 1), grant), false)
  outbox.attach(connected().link)
  t.equal(isRoomy, true)
})

t.test('no message overtakes one of a higher QoS', async t => {
  const saved = Promise.resolve()
  const { outbox, sent, arrives } = connected(() => saved)
  arrives('stored first', 2)
  arrives('second', 0)
  arrives('no room', 1)
  arrives('last', 0)
  await new Promise(resolve => setImmediate(resolve))
  outbox.acknowledged(1)
  t.strictSame(sent, ['stored first', 'second', 'no room', 'last'])
})

t.test('the pending messages of a reconnecting client are read in one batch', async t => {
  const host = { mayRead: async () => true, grantOf: () => grant, changed() {} }
  const grant = { qos: 1, retainAsPublished: false, identifiers: [] } as const
  const outbox = new Outbox<object>(host as Partial<OutboxHost> as OutboxHost)
  const responses: (() => void)[] = []
  const messageAt = (offset: number) =>
    new Promise(resolve => responses.push(() => resolve(message(String(offset), 1))))
  const queue = { queue: { topic: 'a' }, messageAt } as Source<object>
  for (const offset of [0, 500, 900]) outbox.offer(queue, offset, message('', 1), grant)
  const sent: string[] = []
  const publish = ({ payload }: MqttMessage): boolean => sent.push(String(payload)) > 0
  outbox.attach({ receiveMaximum: 9, isBackpressured: false, publish, release() {} })
  await new Promise(resolve => setImmediate(resolve))
  for (const response of responses.toReversed()) response()
  await new Promise(resolve => setImmediate(resolve))
  t.strictSame(sent, ['0', '500', '900'])
})

t.test('a message stays in flight while thousands pass it', async t => {
  const { outbox, link, sent, arrives } = connected()
  link.receiveMaximum = 2
  arrives('slow', 1)
  for (let id = 2; id <= 5_000; id++) {
    arrives('', 1)
    outbox.acknowledged(id)
  }
  t.strictSame([sent.length, [...outbox.inFlight.keys()]], [5_000, [1]])
})

t.test(
  'clients that do not acknowledge keep no more positions than fit, and miss nothing',
  async t => {
    const shared = new SharedBytes(new MemoryShare(200_000))
    const grant = { qos: 1, retainAsPublished: false, identifiers: [] } as const
    const queue = {
      queue: {},
      messageAt: async (at: number) => message(`${at}`, 1)
    } as unknown as Source<object>
    const clients = Array.from({ length: 10 }, () => {
      const sent: number[] = []
      let offset = 0
      const onCapacity = (): void => {
        while (offset < 500 && outbox.offer(queue, offset, message(`${offset}`, 1), grant)) offset++
      }
      const host: Partial<OutboxHost> = { changed() {}, onCapacity, mayRead: async () => true }
      const outbox = new Outbox<object>(host as OutboxHost)
      outbox.attach({
        receiveMaximum: 1_000,
        isBackpressured: false,
        cache: new BacklogCache(shared),
        publish: ({ payload }) => sent.push(Number(payload.toString())) > 0,
        release() {}
      })
      onCapacity()
      return { outbox, sent }
    })
    t.ok(clients.flatMap(({ sent }) => sent).length < 1_500)
    t.ok(shared.share.available > 0)
    for (const { outbox, sent } of clients.reverse()) {
      while (outbox.inFlight.size > 0) {
        for (const id of [...outbox.inFlight.keys()]) outbox.acknowledged(id)
        await new Promise(resolve => setImmediate(resolve))
      }
      t.equal(sent.join(), [...Array(500).keys()].join())
    }
    t.equal(shared.share.usedBytes, 0)
  }
)
