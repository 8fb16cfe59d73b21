/**
 * Fills an empty broker with a little of everything, for the store that CI opens with every later
 * version: `node build/test/broker/fillRelease.js HOST:PORT`. See docs/operating/upgrades.md for
 * when and how.
 */
import process from 'node:process'
import type { Test } from 'tap'
import { RequestCode, SubscriptionGroupConfig } from '../../src/protocol/index.ts'
import { PopClient } from './popClient.ts'

const COUNT = 120
const QUEUES = 3
const INVISIBLE_MS = 10_000

const [address = ''] = process.argv.slice(2)
const client = new PopClient({ teardown() {} } as unknown as Test, address)

async function must(response: Promise<{ code: number; remark: string | null }>): Promise<void> {
  const { code, remark } = await response
  if (code !== 0) throw new Error(`${code} ${remark}`)
}

const group = SubscriptionGroupConfig.of({ groupName: 'G', retryMaxTimes: 3 })
await must(
  client.invoke(
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
    null,
    SubscriptionGroupConfig.encode(group)
  )
)
for (let at = 0; at < COUNT; at++) {
  const given = { queueId: at % QUEUES, tags: `tag${at % 2}`, props: { KEYS: `key${at}` } }
  await must(client.send('Plain', `plain ${at}`, given))
}
for (const [queueId, commitOffset] of [5, 7].entries()) {
  const fields = { consumerGroup: 'G', topic: 'Plain', queueId, commitOffset }
  await must(client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields))
}
await must(client.send('Popped', 'popped', { queueId: 0 }))
const popped = await client.popped('Popped', { invisibleMs: INVISIBLE_MS })
if (popped.length !== 1) throw new Error('nothing was popped')
const half = { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'half' }
await must(client.send('Trans', 'half', { queueId: 0, props: half }))
// Delay level 4 is 30 s: it must not be due before the broker stops.
await must(client.send('Late', 'late', { queueId: 0, props: { DELAY: '4' } }))
await client.remoting.close()
