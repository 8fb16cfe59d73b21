// tier: default
import t from 'tap'
import { rejectionError } from '../../src/client/errors.ts'
import { ClientError } from '../../src/client/index.ts'
import { type Lease, type PopDelivery, PopLeases } from '../../src/client/parts.ts'
import type { PopLeasesOptions } from '../../src/client/pop/popLeases.ts'
import { RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { handleAt, LeaseBroker } from '../helpers/leaseBroker.ts'

const { ACK_MESSAGE, BATCH_ACK_MESSAGE, CHANGE_MESSAGE_INVISIBLETIME } = RequestCode
const turn = (): Promise<void> => new Promise(setImmediate)
const message = (group: string, offset = 1, brokerName = 'b'): PopDelivery => ({
  group,
  user: '',
  topic: 'T',
  brokerName,
  handle: handleAt(offset)
})
const noLeader = (): never => {
  throw new ClientError('CONNECTION', 'gone')
}

function start(options: Partial<PopLeasesOptions> = {}) {
  const broker = new LeaseBroker()
  const usual = { checkMs: 5_000, ackDelayMs: 0, ackRetryMs: 0 }
  const leases = new PopLeases(broker.instance, { ...usual, ...options })
  const lost: Lease[] = []
  /** Renews for 30 s when 10 s are left. */
  const holder = {
    renewalMs: ({ untilMs }: Lease, nowMs: number) => (untilMs - nowMs <= 10_000 ? 30_000 : null),
    lost: (lease: Lease) => void lost.push(lease)
  }
  const hold = (offset = 1): Lease => leases.hold(message('G', offset), 30_000, holder)
  const groups = () => broker.requests.map(({ acks }) => acks.map(ack => ack.consumerGroup))
  return { broker, leases, lost, hold, groups }
}

t.test("a lease is renewed on its holder's request, until it ends", async t => {
  const { broker, leases, hold } = start({ gateway: 'g' })
  const lease = hold()
  await broker.pass(45_000)
  const fields = { invisibleTime: 30_000, keepHandle: true, gateway: 'g' }
  t.match(broker.requests, [
    { atMs: 20_000, fields: { ...fields, extraInfo: handleAt(1) } },
    { atMs: 40_000, fields: { ...fields, extraInfo: handleAt(1, 30_000, 1) } }
  ])
  leases.end(lease)
  await broker.pass(60_000)
  t.equal(broker.requests.length, 2)
  t.equal(broker.clock.timers, 0, 'no timer runs without leases')
})

t.test('a lease is lost when it expires during an outage, which is logged sparingly', async t => {
  const { broker, hold, lost } = start()
  const held = [hold(1), hold(2), hold(3)]
  broker.respond = noLeader
  await broker.pass(25_000)
  t.equal(lost.length, 0)
  await broker.pass(5_000)
  t.strictSame(lost, held)
  t.equal(broker.logger.lines.length, 2, 'once for each check')
})

t.test('a gateway renews an expired lease until the broker rejects that', async t => {
  const { broker, hold, lost } = start({ renewsExpired: true })
  const lease = hold()
  broker.respond = noLeader
  await broker.pass(60_000)
  broker.respond = () => {}
  await broker.pass(5_000)
  t.equal(lease.untilMs, 95_000)
  broker.respond = () =>
    Promise.reject(rejectionError('b', ResponseCode.NO_MESSAGE, 'not in flight'))
  await broker.pass(20_000)
  t.strictSame(lost, [lease])
})

t.test('renewals are limited, and a lease that ended meanwhile is skipped', async t => {
  const { broker, leases, hold } = start({ renewalsMax: 2 })
  const held = [1, 2, 3, 4].map(hold)
  const resume = broker.stall()
  await broker.pass(25_000)
  t.equal(broker.requests.length, 2)
  leases.end(held[2]!)
  resume()
  await turn()
  t.strictSame(
    broker.requests.map(({ fields }) => fields['offset']),
    [1, 2, 4]
  )
})

t.test('a renewal is not retried after the release of its message', async t => {
  const { broker, leases, hold } = start({ renewalRetryMs: 10_000 })
  const lease = hold()
  broker.respond = noLeader
  await broker.pass(20_000)
  await broker.pass(100, 100)
  t.equal(broker.requests.length, 2, 'it is retried before')
  leases.end(lease)
  await broker.pass(1_000, 100)
  t.equal(broker.requests.length, 2)
})

t.test('acknowledgements linger while a batch awaits its response, for a limited time', async t => {
  const { broker, leases, groups } = start({ ackLingerMs: 10 })
  const acknowledge = async (...names: string[]): Promise<void> => {
    for (const name of names) {
      leases.acknowledge(message(name))
      await broker.pass(1, 1)
    }
  }
  const resume = broker.stall()
  await acknowledge('a', 'b', 'c')
  t.strictSame(groups(), [['a']])
  await broker.pass(10, 10)
  await acknowledge('d', 'e')
  t.strictSame(groups(), [['a'], ['b', 'c']])
  resume()
  await turn()
  t.strictSame(groups().at(-1), ['d', 'e'], 'a response ends the wait')
})

t.test('lite topics are acknowledged one by one if the broker knows no batches', async t => {
  const { broker, leases } = start()
  const acknowledged = (liteTopic: string) =>
    leases.acknowledgeAndWait({ ...message('G'), liteTopic })
  await Promise.all(['a', 'b'].map(acknowledged))
  await acknowledged('c')
  t.strictSame(
    broker.requests.map(({ code }) => code),
    [RequestCode.ACK_LITE_MESSAGES, ACK_MESSAGE, ACK_MESSAGE, ACK_MESSAGE]
  )
})

t.test('acknowledgements of one event loop tick form one request per broker group', async t => {
  const { leases, groups } = start()
  const sent = [message('one'), message('two'), message('x', 1, 'c')]
  await Promise.all(sent.map(each => leases.acknowledgeAndWait(each)))
  t.strictSame(groups(), [['one', 'two'], ['x']])
  await leases.acknowledgeAndWait(message('one', 2))
  t.equal(groups().length, 3)
})

t.test('acknowledgements are collected for the delay', async t => {
  const { broker, leases, groups } = start({ ackDelayMs: 10 })
  leases.acknowledge(message('one'))
  await broker.pass(5, 5)
  leases.acknowledge(message('two'))
  t.notOk(leases.isFlushed)
  await broker.pass(5, 5)
  t.strictSame(groups(), [['one', 'two']])
  t.ok(leases.isFlushed)
})

t.test('a release does not overtake an acknowledgement', async t => {
  const { broker, leases } = start({ ackDelayMs: 10 })
  leases.acknowledge(message('G', 1))
  leases.release(message('G', 2), { delayMs: 500, failures: 1 })
  await leases.flush()
  t.match(broker.requests, [
    { code: BATCH_ACK_MESSAGE },
    { code: CHANGE_MESSAGE_INVISIBLETIME, fields: { offset: 2, invisibleTime: 500 } }
  ])
})

t.test('a request names the acknowledged messages and no others', async t => {
  const { broker, leases } = start()
  const sent: string[] = []
  // Pops of two times, with two first offsets, from a topic and its retries.
  for (const group of ['one', 'two'])
    for (const topic of ['T', 'U'])
      for (const pop of ['0 1700000000000 60000 0 0 b 0', '7 1700000000001 60000 1 1 b 3'])
        for (const offset of [7, 8, 15, 16, 40]) {
          leases.acknowledge({
            group,
            user: '',
            topic,
            brokerName: 'b',
            handle: `${pop} ${offset}`
          })
          sent.push(`${group} ${topic} ${pop} ${offset}`)
        }
  await leases.flush()
  const named = broker.requests[0]!.acks.flatMap(ack => {
    const { startOffset, popTime, invisibleTime, reviveQueueId, retry, queueId, bits } = ack
    const pop = [startOffset, popTime, invisibleTime, reviveQueueId, retry, 'b', queueId].join(' ')
    return Array.from({ length: bits.length * 8 }, (_, i) => i)
      .filter(i => (bits[i >> 3]! & (1 << (i & 7))) !== 0)
      .map(i => `${ack.consumerGroup} ${ack.topic} ${pop} ${startOffset + i}`)
  })
  t.strictSame(new Set(named), new Set(sent))
  t.equal(named.length, sent.length)
})

t.test('a rejected acknowledgement does not fail the others of its batch', async t => {
  const { broker, leases, groups } = start()
  broker.respond = ({ acks }) => {
    if (acks.some(ack => ack.consumerGroup === 'bad')) throw new ClientError('REFUSED', 'no')
  }
  const all = ['one', 'two', 'three', 'four', 'bad']
  const results = await Promise.allSettled(
    all.map(group => leases.acknowledgeAndWait(message(group)))
  )
  t.strictSame(
    results.map(({ status }) => status),
    [...Array(4).fill('fulfilled'), 'rejected']
  )
  const halves = [['one', 'two'], ['three', 'four', 'bad'], ['three'], ['four', 'bad'], ['four']]
  t.strictSame(groups(), [all, ...halves, ['bad']])
})

t.test('without a leader a batch is retried whole, and its failure is logged once', async t => {
  const { broker, leases, groups } = start({ ackRetryMs: 250 })
  broker.respond = noLeader
  for (const group of ['one', 'two']) leases.acknowledge(message(group))
  await turn()
  await broker.pass(300, 100)
  t.strictSame(groups(), Array(3).fill(['one', 'two']))
  t.match(broker.logger.lines, [{ level: 'warn', fields: { messages: 2 } }])
  await t.rejects(
    Promise.all([leases.acknowledgeAndWait(message('one')), broker.pass(500, 100)]),
    /gone/
  )
})
