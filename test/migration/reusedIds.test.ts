// tier: thorough (a migration for each case)
/** A Java producer gives all sends of one `Message` object the same UNIQ_KEY. */
import t, { type Test } from 'tap'
import { pendingTimers } from '../../src/migration/live/copiedTimers.ts'
import {
  compareText,
  decodeStoredMessage,
  propertiesText,
  SystemTopic
} from '../../src/protocol/index.ts'
import type { Store } from '../../src/store/index.ts'
import { eventually, startBroker } from '../broker/helpers.ts'
import { attempt, copySettings } from './copies.ts'
import { allBodies, imported, recordedWith } from './imports.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const ARCHIVE = 'master-5.3.3.tgz'
const TOPIC = 'Popped'
const SLOT_MS = Date.now() + 3_600_000
const PENDING = ['later', 'other', 'twin', 'twin']

const properties = (more: Record<string, string>): string =>
  propertiesText(Object.entries({ UNIQ_KEY: 'AB12', REAL_TOPIC: TOPIC, REAL_QID: '0', ...more }))

async function masterWithTimers(t: Test) {
  const master = await RocketMqMaster.start(t, ARCHIVE)
  master.settings.set('timerWheelEnable', 'true')
  const add = (body: string, slotMs: number, more = {}, topic: string = SystemTopic.TIMER) =>
    master.add(topic, 0, Buffer.from(body), properties({ TIMER_OUT_MS: String(slotMs), ...more }))
  for (const body of ['other', 'twin', 'twin']) add(body, SLOT_MS)
  add('later', SLOT_MS + 1_000)
  add('recalled', SLOT_MS + 2_000)
  add('0', SLOT_MS + 2_000, { TIMER_DEL_UNIQKEY: `${TOPIC}+AB12` })
  for (const TIMER_ROLL_TIMES of ['1', '1', '2']) add('twin', SLOT_MS, { TIMER_ROLL_TIMES })
  return { master, add }
}

async function pendingIn(store: Store): Promise<string[]> {
  const bodies: string[] = []
  for await (const [, bytes] of pendingTimers(store, Number.MAX_SAFE_INTEGER)) {
    const message = decodeStoredMessage(bytes)
    if (message.properties.get('UNIQ_KEY') === 'AB12') bodies.push(String(message.body))
  }
  return bodies.sort(compareText)
}

t.test('an import keeps each timer message of an id once, unless it was recalled', async t => {
  const { log } = (await masterWithTimers(t)).master
  const root = recordedWith(t, ARCHIVE, log)
  t.strictSame(await pendingIn((await imported(t, root)).store), PENDING)
})

t.test('a live migration does too, and ends only those that the master has delivered', async t => {
  const { master, add } = await masterWithTimers(t)
  const dueMs = Date.now() - 2_000
  for (const body of ['due', 'due twin', 'due twin']) add(body, dueMs)
  add('due twin', dueMs, { TIMER_DEQUEUE_MS: String(dueMs) }, TOPIC)
  const broker = await startBroker(t, copySettings(master.address))
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  await eventually(
    async () => !(await pendingIn(broker.store)).some(body => body.startsWith('due'))
  )
  t.strictSame(await pendingIn(broker.store), PENDING)
  const delivered = (await allBodies(broker.store, TOPIC)).filter(body => body.startsWith('due'))
  t.strictSame(delivered, ['due', 'due twin', 'due twin'])
})
