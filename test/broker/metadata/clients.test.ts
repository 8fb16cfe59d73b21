// tier: fast
import t from 'tap'
import { FairLimits } from '../../../src/broker/core/limits/index.ts'
import {
  ConsumerTable,
  closeSilentClients,
  ProducerTable,
  tagSubscription
} from '../../../src/broker/metadata/clients/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { javaHash } from '../../../src/protocol/index.ts'
import type { Connection } from '../../../src/remoting/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'

t.test('tag expressions', async t => {
  t.equal(tagSubscription('T', '*', 1).codes, null)
  t.equal(tagSubscription('T', null, 1).codes, null)
  t.equal(tagSubscription('T', '', 1).codes, null)
  const two = tagSubscription('T', ' tagA ||TagB|| tagA', 7)
  t.strictSame([...two.codes!], [3_552_231, 2_598_920])
  t.strictSame(two.tags, ['tagA', 'TagB'])
  t.equal(javaHash('tagA'), 3_552_231)
  t.throws(() => tagSubscription('T', ' || ', 1), { name: 'SubscriptionSyntaxError' })
})

t.test('a host that keeps registering groups leaves capacity for others', async t => {
  const clock = new FakeClock()
  const logger = new RecordingLogger()
  const limits = {
    fair: new FairLimits(clock, logger),
    groupsMax: () => 30,
    membersMax: () => 9,
    subscriptionsMax: () => 9
  }
  const producers = new ProducerTable(clock, limits)
  const consumers = new ConsumerTable(clock, limits, () => {})
  const client = { clientId: 'c', language: 0, version: 409 }
  const connect = (host: string, id: number): Connection =>
    ({ id, closed: false, remoteAddress: `${host}:${id}`, attachment: null }) as never
  const isTaken = (register: () => void): boolean => {
    try {
      register()
      return true
    } catch (error) {
      t.match(error, { code: 'LMQ_LIMIT', message: /maxGroups \(\d+ of 30 / })
      return false
    }
  }
  const produces = (group: string, connection: Connection): boolean =>
    isTaken(() => producers.register(group, client, connection))
  const consumes = (group: string, connection: Connection): boolean =>
    isTaken(() =>
      consumers.register(
        {
          group,
          consumeType: 'CONSUME_PASSIVELY',
          messageModel: 'CLUSTERING',
          consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
          subscriptions: []
        },
        client,
        connection
      )
    )
  for (const register of [produces, consumes]) {
    const greedy = Array.from({ length: 40 }, (_, id) => connect('10.0.0.1', id))
    const taken = greedy.filter((connection, n) => register(`G${n}`, connection))
    t.equal(taken.length, 15, 'half, over however many connections')
    const others = ['10.0.0.2', '10.0.0.3'].map((host, n) => connect(host, 100 + n))
    t.ok(others.every((connection, n) => register(`Other${n}`, connection)))
    t.equal(register('Again', greedy[0]!), false)
    for (const connection of greedy) {
      producers.closed(connection)
      consumers.closed(connection)
    }
    t.equal(register('Again', greedy[0]!), true)
  }
  t.match(
    logger.lines.map(({ fields }) => fields),
    [
      { limit: 'maxGroups (producers)', largestOwner: '10.0.0.1' },
      { limit: 'maxGroups (consumers)', largestOwner: '10.0.0.1' }
    ]
  )
})

t.test('clients without heartbeats are closed, consumers after channelExpiredTimeout', async t => {
  const clock = new FakeClock()
  const nine = () => 9
  const fair = new FairLimits(clock, silentLogger)
  const limits = { fair, groupsMax: nine, membersMax: nine, subscriptionsMax: nine }
  const producers = new ProducerTable(clock, limits)
  const consumers = new ConsumerTable(clock, limits, () => {})
  let timeoutMs = 120_000
  const scan = (): void =>
    closeSilentClients({ clock, logger: silentLogger }, { producers, consumers }, timeoutMs)
  const closed: string[] = []
  const connect = (id: number): Connection =>
    ({
      id,
      closed: false,
      remoteAddress: 'x',
      attachment: null,
      close: (reason: string) => closed.push(`${id}: ${reason}`)
    }) as unknown as Connection
  const client = { clientId: 'c', language: 0, version: 409 }
  producers.register('P', client, connect(1))
  const consumer = {
    group: 'G',
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
    subscriptions: []
  } as const
  const connection = connect(2)
  consumers.register(consumer, client, connection)
  clock.advance(90_000)
  scan()
  t.strictSame(closed, [])
  timeoutMs = 60_000
  scan()
  t.strictSame(closed.splice(0), ['2: no heartbeat for 90000 ms'], 'as soon as it is changed')
  consumers.register(consumer, client, connection)
  clock.advance(31_000)
  scan()
  t.strictSame(closed, ['1: no heartbeat for 121000 ms'])
})
