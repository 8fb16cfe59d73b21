// tier: thorough (a long series of cases)
/** What a support engineer does with orders that went wrong. */
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { connect, DeadLetter, RetryLater } from '../../src/client/index.ts'
import type { Attention } from '../../src/dashboard/cluster/attention.ts'
import type { DeadLetters } from '../../src/dashboard/deadLetters/deadLetters.ts'
import { isGrowing } from '../../src/dashboard/history/catchUp.ts'
import type { Found } from '../../src/dashboard/messages/find.ts'
import type { Message } from '../../src/dashboard/messages/message.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { Collector, startCluster } from '../client/cluster.ts'
import { openConsole } from './console.ts'

const HOUR_MS = 3_600_000

t.test('a lag is growing only if it keeps rising', async t => {
  t.ok(isGrowing([null, 1, 2, 3, 4, 5, 6], 7))
  t.notOk(isGrowing([5, 90, 3, 80, 4, 95], 99), 'a busy group')
  t.notOk(isGrowing([0, 0, 900, 800, 700, 600], 500), 'a backlog that is worked off')
  t.notOk(isGrowing([7, 7, 7], 7))
  t.notOk(isGrowing([1, null], 9), 'too few samples')
})

t.test('the console shows what needs a person, and resolves it exactly once', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  await using mq = await connect(cluster.nameServer, { logger: silentLogger, onError() {} })
  const act = async (name: string, fields: object): Promise<void> => {
    const response = await console.post(name, fields)
    if (response.status !== 200) throw new Error(await response.text())
  }
  const eventually = async <T>(read: () => Promise<T>, isSo: (value: T) => boolean) => {
    for (let checks = 0; ; checks++) {
      const value = await read()
      if (isSo(value)) return value
      if (checks === 600) throw new Error(`still ${JSON.stringify(value)}`)
      await pause(50)
    }
  }
  const find = async (key: string) => (await console.json<Found>(`/find?q=${key}`)).rows
  const reach = async (key: string, state: string): Promise<string> =>
    (
      await eventually(
        () => find(key),
        rows => rows[0]?.groups[0]?.state === state
      )
    )[0]!.id
  const kindsOf = async (id: string): Promise<string[]> =>
    (await console.json<Message>(`/messages/${id}`)).events.map(({ kind }) => kind)
  const findings = async (kind: string) =>
    (await console.json<{ attention: Attention }>('/cluster')).attention.findings.filter(
      each => each.kind === kind
    )
  const routed = (topic: string) =>
    eventually(
      () => cluster.admin.nameServers.topics(),
      topics => topics.includes(topic)
    )
  for (const topic of ['Orders', 'Bills', 'Mails']) await cluster.topic(topic, 1)
  await cluster.admin.topics.put(broker.address, {
    topicName: 'Stock',
    readQueueNums: 1,
    writeQueueNums: 1,
    attributes: new Map([['+order.by', 'KEY']])
  })

  await t.test('dead letters are counted until each is resent or discarded', async t => {
    const got = new Collector<unknown>()
    await mq.consume('Orders', { group: 'billing', retries: 5, concurrency: 1 }, value => {
      const isFirst = !got.items.includes(value)
      got.add(value)
      if (isFirst) throw new DeadLetter('the bank is closed')
    })
    for (const n of [1, 2, 3, 4, 5]) {
      await mq.send('Orders', n, { keys: `order-${n}` })
      await reach(`order-${n}`, 'dead')
    }
    await routed('%DLQ%billing')
    const list = () => console.json<DeadLetters>('/dead-letters/billing')
    const { rows } = await eventually(list, ({ letters }) => letters === 5)
    const of = (n: number) => ({ group: 'billing', ids: [rows[5 - n]!.id] })
    const first = await reach('order-1', 'dead')
    t.notMatch(await console.text(`/messages/${first}`), 'consumeMessage')
    await t.rejects(act('consumeMessage', { id: first, group: 'billing' }), /twice/)
    await t.rejects(
      act('resendDeadLetters', { group: 'billing', selected: true }),
      /Select at least/
    )
    t.match(await (await console.post('discardDeadLetters?preview=1', of(2))).text(), 'order-2')

    await act('discardDeadLetters', of(2))
    t.match(await findings('deadLetters'), [{ subject: 'billing', count: 4 }])
    t.match(await console.text('/'), 'Unresolved dead letters of billing: 4')
    t.match(await mq.counts('Orders', 'billing'), { dead: 4 })
    t.strictSame(
      (await list()).rows.map(row => row.isDiscarded),
      [false, false, false, true, false]
    )
    t.strictSame(await kindsOf(await reach('order-2', 'discarded')), [
      'stored',
      'dead',
      'discarded'
    ])
    await act('resendMessage', { id: rows[1]!.id, group: 'billing' })
    t.match(await findings('deadLetters'), [{ count: 3 }], 'a resent one is resolved')
    t.match(
      await (await console.post('resendDeadLetters?preview=1', of(4))).text(),
      'already resent'
    )

    const values: unknown[] = []
    for await (const letter of mq.deadLetters('Orders', 'billing')) {
      values.push(letter.value)
      if (values.length <= 2) await letter.resend()
    }
    t.strictSame(values, [1, 3, 5], 'applications skip a discarded and a resent one')
    const queue = { topic: '%DLQ%billing', brokerName: rows[0]!.broker, queueId: 0 }
    await eventually(
      () => cluster.admin.offsets.get('billing', queue),
      offset => offset === 3
    )
    await act('discardDeadLetters', { group: 'billing', beforeMs: rows.at(-1)!.storeMs })
    t.match(await list(), { waiting: 1 }, 'later ones are kept, and the resent one is passed')
    await act('discardDeadLetters', { group: 'billing' })
    t.strictSame(await findings('deadLetters'), [])
    await act('resendDeadLetters', of(2))
    t.strictSame(
      (await got.reach(9)).slice(5).sort((a, b) => Number(a) - Number(b)),
      [1, 2, 3, 4]
    )
    t.match(await console.text('/groups/billing'), '5, set by its consumers')
  })

  await t.test('a corrected body is shown, and consumed again', async t => {
    const got = new Collector<unknown>()
    await mq.consume('Bills', { group: 'paying' }, value => {
      got.add(value)
      if (value === 5_000) throw new DeadLetter('above the limit')
    })
    await mq.send('Bills', 5_000, { keys: 'bill-1' })
    const named = { id: await reach('bill-1', 'dead'), group: 'paying' }
    t.match(await (await console.post('resendMessage?preview=1', named)).json(), {
      effect: ['the message bill-1 of Bills']
    })
    await act('correctMessage', { ...named, body: '50' })
    await reach('bill-1', 'consumed')
    t.match(await console.text(`/messages/${named.id}`), /Corrected body, for paying<\/h2><pre>50</)
    await act('consumeMessage', named)
    t.strictSame(got.items, [5_000, 50, 50])
  })

  await t.test('delayed messages are found, listed, delivered now and cancelled', async t => {
    const options = { delayMs: HOUR_MS, deduplicationKey: 'mail-1' }
    await mq.send('Mails', 1, options)
    t.ok((await mq.send('Mails', 1, options)).isDuplicate)
    await mq.send('Mails', 2, { delayMs: 2 * HOUR_MS, keys: 'mail-2' })
    const [one, two] = [await reach('mail-1', 'delayed'), await reach('mail-2', 'delayed')]
    await eventually(
      () => kindsOf(one),
      kinds => kinds.includes('duplicate')
    )
    t.match(await console.json('/delayed?topic=Mails'), { rows: [{ id: one }, { key: 'mail-2' }] })
    await act('cancelMessage', { id: two })
    t.strictSame(await kindsOf(two), ['accepted', 'cancelled'])
    t.match(await console.json('/delayed'), { topics: [{ topic: 'Mails', count: 1 }] })
    const got = new Collector<unknown>()
    await mq.consume('Mails', { group: 'mailing' }, value => got.add(value))
    await act('deliverMessageNow', { id: one })
    t.strictSame(await got.reach(1), [1])
    t.strictSame(await kindsOf(await reach('mail-1', 'consumed')), [
      'accepted',
      'duplicate',
      'stored',
      'consumed'
    ])
    await t.rejects(act('deliverMessageNow', { id: one }), /no longer delayed/)
  })

  await t.test('a unique job is found by its key, with its dropped sends', async t => {
    const options = { deduplicationKey: 'index-1', uniqueWhileWaiting: true }
    for (const expected of [false, true])
      t.equal((await mq.send('Indexes', 1, options)).isDuplicate, expected)
    const { rows } = (await console.json('/find?q=index-1')) as { rows: { id: string }[] }
    t.equal(rows.length, 1)
    await eventually(
      () => kindsOf(rows[0]!.id),
      kinds => kinds.includes('duplicate')
    )
  })

  await t.test('a stuck key is on the first page, and its failures stay in the trace', async t => {
    await routed('Stock')
    let isRepaired = false
    await mq.consume('Stock', { group: 'picking', orderly: true }, (_, { attempt }) => {
      const afterMs = attempt === 1 ? 10 : HOUR_MS
      if (attempt <= 2 && !isRepaired)
        throw new RetryLater({ afterMs, cause: new Error(`jam ${attempt}`) })
    })
    await mq.send('Stock', 1, { keys: 'item-1', shardingKey: 'shelf' })
    const id = await reach('item-1', 'retry')
    await eventually(
      () => kindsOf(id),
      kinds => kinds.length === 3
    )
    const stuck = await eventually(
      () => findings('stuckKeys'),
      ({ length }) => length > 0
    )
    t.match(stuck, [{ subject: 'picking', detail: 'Stock', count: 1 }])
    isRepaired = true
    await act('retryMessage', { id, group: 'picking' })
    await reach('item-1', 'consumed')
    t.match((await console.json<Message>(`/messages/${id}`)).events, [
      { kind: 'stored' },
      { kind: 'failed', retry: 1, reason: /jam 1/ },
      { kind: 'failed', retry: 2, reason: /jam 2/ },
      { kind: 'consumed' }
    ])
    t.match(await console.json('/topics/Stock'), { kind: 'ordered by key' })
  })
})
