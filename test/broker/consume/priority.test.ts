// tier: fast
import t from 'tap'
import { RequestCode } from '../../../src/protocol/index.ts'
import { serving, startBroker } from '../helpers.ts'
import { PopClient } from '../popClient.ts'

t.test('priorities', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new PopClient(t, broker.address)

  const topic = async (name: string, attributes = ''): Promise<void> => {
    const response = await client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic: name,
      defaultTopic: 'TBW102',
      readQueueNums: 4,
      writeQueueNums: 4,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      attributes
    })
    t.equal(response.code, 0, response.remark ?? '')
  }
  const send = async (name: string, body: string, more: Record<string, string> = {}) => {
    const pairs = Object.entries({ _SYS_MSG_PRIORITY_: body, ...more })
    const properties = pairs.map(([key, value]) => `${key}\u0001${value}\u0002`).join('')
    const response = await client.send(name, body, { queueId: 1, properties })
    t.equal(response.code, 0, response.remark ?? '')
    return Number(response.extFields?.['queueId'])
  }
  const receive = async (name: string, group: string): Promise<string> => {
    let bodies = ''
    for (;;) {
      const [popped] = await client.popped(name, { group, max: 1 })
      if (popped === undefined) return bodies
      bodies += popped.body
      await client.ack(popped, group)
    }
  }

  t.test('choose the queue, whatever the client asked for', async t => {
    await topic('Any')
    const queues: number[] = []
    for (const priority of ['0', '1', '3', '9']) queues.push(await send('Any', priority))
    t.strictSame(queues, [0, 1, 3, 3])
    t.equal(await send('Any', 'high'), 1, 'no number, no priority')
  })

  t.test('are dropped for messages of another kind', async t => {
    t.equal(await send('Any', '3', { __SHARDINGKEY: 'k', TAGS: 'a' }), 1)
    const [message] = (await client.popped('Any', { group: 'Tags', expression: 'a' })) ?? []
    t.equal(message?.message.properties.get('TAGS'), 'a')
    t.equal(message?.message.properties.has('_SYS_MSG_PRIORITY_'), false)
  })

  t.test('keep their order in a bulk pop, whose batches are acknowledged one by one', async t => {
    await topic('Bulk', '+message.type=PRIORITY')
    await Promise.all([...`${'3'.repeat(70)}${'1'.repeat(40)}`].map(each => send('Bulk', each)))
    const popped = await client.popped('Bulk', { group: 'Bulky', bulk: 100 })
    t.equal(popped.map(({ body }) => body).join(''), `${'3'.repeat(70)}${'1'.repeat(30)}`)
    const inFlight = () => broker.store.tables.pops.usage.of('Bulky')
    t.equal(inFlight(), 4, 'batches have at most 32 messages, which older members can store')
    await Promise.all(popped.map(each => client.ack(each, 'Bulky')))
    t.equal(inFlight(), 0)
    t.equal(await receive('Bulk', 'Bulky'), '1'.repeat(10))
  })

  t.test('keep their order behind more skipped messages than one read scans', async t => {
    await topic('Filtered', '+message.type=PRIORITY')
    await Promise.all(Array.from({ length: 900 }, () => send('Filtered', '3', { TAGS: 'other' })))
    for (const priority of '31') await send('Filtered', priority, { TAGS: 'a' })
    const next = async () =>
      (await client.popped('Filtered', { group: 'Few', expression: 'a', max: 1 }))[0]?.body
    t.strictSame([await next(), await next()], ['3', '1'])
  })

  t.test('are delivered first, highest priority first', async t => {
    await topic('Urgent', '+message.type=PRIORITY')
    for (const priority of '031203120312') await send('Urgent', priority)
    t.equal(await receive('Urgent', 'G1'), '333222111000')
    broker.config.update([['priorityOrderAsc', 'false']])
    t.equal(await receive('Urgent', 'G2'), '000111222333')
  })
})
