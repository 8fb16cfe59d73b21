// tier: default
import t from 'tap'
import { GROUP_RECORDS, RequestCode } from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { invoke, register, seen, startNameServer } from './helpers.ts'

t.test('after a late first leader, a name server is ready once it has all groups', async t => {
  const clock = new FakeClock()
  const server = await startNameServer(t, { clock, settings: { waitSecondsForService: '45' } })
  clock.advance(6_000)
  const peer = await server.connect()
  const lead = (name: string) =>
    register(peer, { id: 0, name, addr: `${name}:1`, fields: { uptimeMs: '7000' } })
  await lead('a')
  clock.advance(2_000)
  t.equal(await seen(peer, 'New'), 'code 1', 'without records, any group may follow')
  const records = { a: '0 active C', b: '0 active C', c: '1 removed C' }
  for (const [key, value] of Object.entries(records))
    await invoke(peer, RequestCode.PUT_KV_CONFIG, { namespace: GROUP_RECORDS, key, value })
  t.equal(await seen(peer, 'New'), 'code 1')
  await lead('b')
  t.equal(await seen(peer, 'New'), 'code 17', 'so that producers create the topic')
})
