// tier: default
/** Tests that the console changes only what is named, once, and shows all that it has found. */
import { setTimeout as pause } from 'node:timers/promises'
import { strFromU8, unzipSync } from 'fflate'
import t from 'tap'
import type { DeadLetters } from '../../src/dashboard/deadLetters/deadLetters.ts'
import type { Found } from '../../src/dashboard/messages/find.ts'
import type { Messages } from '../../src/dashboard/messages/messages.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { eventually } from '../broker/helpers.ts'
import { PopClient } from '../broker/popClient.ts'
import { type Cluster, producerOf, startCluster, until } from '../client/cluster.ts'
import { thorough } from '../helpers/needs.ts'
import { type Console, openConsole } from './console.ts'

const ENTITIES: Record<string, string> = { quot: '"', '#39': "'", lt: '<', gt: '>', amp: '&' }

function unescaped(text: string): string {
  return text.replace(/&(quot|#39|lt|gt|amp);/g, (_, name: string) => ENTITIES[name]!)
}

/** Returns the fields that a browser would post from a page's form. */
function fieldsOf(page: string): Record<string, string> {
  const form = /<form method="post".*?<\/form>/s.exec(page)![0]
  const fields: Record<string, string> = {}
  for (const [tag, name, value] of form.matchAll(/<input [^>]*name="(\w+)" value="([^"]*)"[^>]*>/g))
    if (!tag.includes('"checkbox"') || tag.includes(' checked')) fields[name!] = unescaped(value!)
  for (const [, name, options] of form.matchAll(/<select [^>]*name="(\w+)"(.*?)<\/select>/gs))
    fields[name!] = (/value="([^"]*)" selected/.exec(options!) ??
      /value="([^"]*)"/.exec(options!))![1]!
  return fields
}

async function submit(console: Console, path: string, fields: Record<string, string>) {
  const body = new URLSearchParams(fields)
  return unescaped(await (await console.fetch(path, { method: 'POST', body })).text())
}

/** Posts a form with these edits, and returns the confirmation and the fields that confirm it. */
async function edit(console: Console, path: string, form: string, edits: Record<string, string>) {
  const body = new URLSearchParams({ ...fieldsOf(form), ...edits })
  const page = await (await console.fetch(path, { method: 'POST', body })).text()
  return { page: unescaped(page), confirmed: { ...fieldsOf(page), confirmed: 'yes' } }
}

/** Stores dead letters of the group `G` with these tags. */
async function addDeadLetters(raw: PopClient, cluster: Cluster, tags: readonly string[]) {
  await cluster.topic('Failing', 1)
  await raw.heartbeat('G', { Failing: {} })
  for (const [n, TAGS] of tags.entries())
    await raw.send('Failing', `letter ${n}`, { props: { TAGS, UNIQ_KEY: `ID${n}` } })
  for (const { physicalOffset: offset } of await raw.read('Failing', 0))
    await raw.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { group: 'G', offset, delayLevel: -1 })
  await Promise.all(['%DLQ%G', '%RETRY%G'].map(topic => cluster.topic(topic, 1)))
}

t.test('changes and searches', async t => {
  const cluster = await startCluster(t, 1)
  const { address, store } = await cluster.settled()
  const { admin } = cluster
  const console = await openConsole(t, cluster.nameServer)
  const producer = await producerOf(t, cluster)
  const act = async (name: string, body: object): Promise<void> => {
    const response = await console.post(name, body)
    if (response.status !== 200) throw new Error(await response.text())
  }

  t.test('the API changes only the fields that it is given', async t => {
    await act('createTopic', { topic: 'Wide', place: 'C', writeQueues: 16, type: 'FIFO' })
    await act('changeTopic', { topic: 'Wide', place: 'C', access: 'read only' })
    const topic = await admin.topics.find(address, 'Wide')
    t.match(topic, { readQueueNums: 16, writeQueueNums: 16, perm: 4 })
    t.equal(topic?.attributes.get('message.type'), 'FIFO')

    const kept = { consumeEnable: false, consumeMessageOrderly: true, consumeTimeoutMinute: 3 }
    await admin.changeGroup('C', 'api', kept)
    await act('changeGroup', { group: 'api', place: 'C', retries: 5 })
    t.match(await admin.topics.findGroup(address, 'api'), { ...kept, retryMaxTimes: 5 })
    t.equal(
      (await console.post('changeGroup', { group: 'api', place: 'C', retrys: 1 })).status,
      400
    )
  })

  t.test('a stale form is detected, and changes only what was edited', async t => {
    await admin.changeGroup('C', 'form', { consumeTimeoutMinute: 3 })
    const path = '/actions/changeGroup?group=form'
    const form = await console.text(path)
    t.notMatch((await edit(console, path, form, { retries: '4' })).page, 'Someone else')
    await admin.changeGroup('C', 'form', { consumeEnable: false })
    const { page, confirmed } = await edit(console, path, form, { retries: '4' })
    t.match(page, /Someone else has changed it.*Retries 16 → 4/s)
    t.match(await submit(console, path, confirmed), 'Done.')
    const expected = { consumeEnable: false, consumeTimeoutMinute: 3, retryMaxTimes: 4 }
    t.match(await admin.topics.findGroup(address, 'form'), expected)

    const chinese = `${path}&lang=zh`
    const resumed = await edit(console, chinese, await console.text(path), { mayConsume: 'true' })
    t.match(resumed.page, '否 → 是')
    await submit(console, chinese, resumed.confirmed)
    t.match(await console.text('/audit?lang=zh'), /否 → 是.*已完成/s)
  })

  t.test('a confirmation takes effect once, and the body stays as it is', async t => {
    await cluster.topic('Once', 1)
    const path = '/actions/sendMessage?topic=Once'
    const { confirmed } = await edit(console, path, await console.text(path), { body: '-h' })
    const pages = await Promise.all([1, 2].map(() => submit(console, path, confirmed)))
    pages.push(await submit(console, path, confirmed))
    t.equal(pages.filter(page => page.includes('Done.')).length, 3)
    t.equal(pages.filter(page => page.includes('has not been done again')).length, 2)
    const restarted = await openConsole(t, cluster.nameServer)
    t.match(await submit(restarted, path, confirmed), 'has expired')
    await act('sendMessage', { topic: 'Once', body: ' two\n', key: 'order 17' })
    const { rows } = await console.json<Messages>('/messages?topic=Once')
    t.same(rows.map(({ text }) => text).sort(), [' two\n', '-h'])

    await act('sendMessage', { topic: 'Once', body: 'other', key: 'order 18' })
    const spaced = { length: 1, 0: { text: ' two\n' } }
    t.match((await console.json<Messages>('/messages?topic=Once&key=order+17')).rows, spaced)
    t.match((await console.json<Found>('/find?q=order+17')).rows, spaced)
  })

  t.test('a bad name or a future time is rejected in the form', async t => {
    const named = await submit(console, '/actions/createTopic', { topic: 'a.b', place: 'C' })
    t.match(named, /Topic: Use only letters.*value="a.b"/s)
    await cluster.topic('Reset', 1)
    const reset = { group: 'G', topic: 'Reset', time: '2999-01-01T00:00:30' }
    t.match(await submit(console, '/actions/resetOffset', reset), /is in the future.*step="1"/s)
    t.equal((await console.post('resetOffset', reset)).status, 409)
  })

  t.test('a key finds and exports all its messages, also those of one millisecond', async t => {
    await cluster.topic('Keyed', 2)
    const message = (n: number) => ({ topic: 'Keyed', keys: 'k', body: `m${n}`, tag: `t${n % 2}` })
    for (let n = 0; n < 100; n++) await producer.send(message(n))
    await producer.sendBatch(Array.from({ length: 100 }, (_, n) => message(100 + n)))
    await producer.send({ topic: 'Keyed', keys: 'other', body: 'no' })
    const texts: string[] = []
    for (let before: number | string | null = ''; before !== null; ) {
      const page: Messages = await console.json(`/messages?topic=Keyed&key=k&before=${before}`)
      texts.push(...page.rows.map(({ text }) => text))
      before = page.olderMs
    }
    t.same([texts.length, new Set(texts).size], [200, 200])
    const shown = await console.text('/messages?topic=Keyed&key=k')
    t.match(shown, /These are not all.*\/api\/topics\/Keyed\/export\?key=k"/s)
    const lines = await console.text('/api/topics/Keyed/export?key=k&tag=t1&format=jsonl')
    t.equal(lines.trimEnd().split('\n').length, 100)
    t.equal((await console.fetch('/api/topics/Nowhere/export')).status, 404)
  })

  t.test('a body that is cut says so, and can be had whole', async t => {
    await cluster.topic('Long', 1)
    const body = `${'x'.repeat(70_000)}END`
    await producer.send({ topic: 'Long', body })
    const [{ id } = { id: '' }] = (await console.json<Messages>('/messages?topic=Long')).rows
    t.match(await console.text(`/messages/${id}`), `/api/messages/${id}/body`)
    t.equal(await console.text(`/api/messages/${id}/body`), body)
    t.equal(JSON.parse(await console.text('/api/topics/Long/export?format=jsonl')).body, body)
    const file = await (await console.fetch('/api/topics/Long/export')).arrayBuffer()
    t.match(strFromU8(unzipSync(new Uint8Array(file))['xl/sheet1.xml']!), 'x… [cut]<')
  })

  t.test('resending and discarding all covers only what the search finds', async t => {
    await addDeadLetters(new PopClient(t, address), cluster, ['a', 'b', 'a', 'c'])
    // The other console may have cached the topics from before the dead letters.
    const console = await openConsole(t, cluster.nameServer)
    const list = unescaped(await console.text('/dead-letters/G?tag=a'))
    const path = /href="([^"]*)">Resend all/.exec(list)![1]!
    const page = await console.text(path)
    t.match(page, 'G receives 2 dead letters again')
    await submit(console, path, { ...fieldsOf(page), confirmed: 'yes' })
    t.equal(store.queues.maxOffset('%RETRY%G', 0), 2)
    t.equal((await console.post('resendDeadLetters', { group: 'G', tag: 'a' })).status, 404)
    t.equal((await console.post('discardDeadLetters', { group: 'G', tag: 'b' })).status, 200)
    t.match(await console.json<DeadLetters>('/dead-letters/G'), { letters: 4, waiting: 1 })
  })
})

t.test('pages stay truthful while members are down', thorough(), async t => {
  const cluster = await startCluster(t, 3)
  const first = await cluster.settled()
  await addDeadLetters(new PopClient(t, first.address), cluster, ['a', 'b'])
  await until(() => cluster.brokers.every(each => each.store.queues.maxOffset('%DLQ%G', 0) === 2))
  await cluster.kill(first)
  const others = cluster.brokers.filter(broker => broker !== first)
  await until(() => others.some(broker => broker.term.isActive))
  const leader = others.find(broker => broker.term.isActive)!
  const listed = async () =>
    (await cluster.admin.nameServers.clusters()).brokers.get('b')!.addresses
  await eventually(async () => (await listed()).get(0) === leader.address)
  const console = await openConsole(t, cluster.nameServer)
  type Shown = { groups: { members: { address: string; behind: number | null }[] }[] }
  const { members } = (await console.json<Shown>('/cluster')).groups[0]!
  t.equal(members.find(({ address }) => address === first.address)?.behind, null)

  await cluster.kill(others.find(broker => broker !== leader)!)
  const paths = ['', '/G', '/G?tag=a', '/G?key=ID0', '/G?since=1', '/G?before=9999999999999']
  const statuses = async (): Promise<string[]> => {
    const responses = await Promise.all(
      paths.map(path => console.fetch(`/api/dead-letters${path}`))
    )
    const texts = await Promise.all(responses.map(response => response.text()))
    return texts.filter((_, at) => responses[at]!.status !== 200)
  }
  do {
    t.same(await statuses(), [], 'while the leader loses its quorum')
    await pause(200)
  } while ((await listed()).has(0))
  const later = await openConsole(t, cluster.nameServer)
  for (const path of paths) t.equal((await later.fetch(`/dead-letters${path}`)).status, 200, path)
  const countOf = async (query: string) =>
    (await later.json<DeadLetters>(`/dead-letters/G?${query}`)).rows.length
  t.same([await countOf('since=1'), await countOf('until=1')], [2, 0])
  t.match(await later.json<DeadLetters>('/dead-letters/G'), { letters: 2, waiting: null })
})
