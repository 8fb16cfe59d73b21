// tier: default
import t from 'tap'
import { Admin, groupsIn, isMissing } from '../../src/client/index.ts'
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

for (const isBack of [true, false])
  t.test(`a restarted name server waits for a group that it had listed: ${isBack}`, async t => {
    const clock = new FakeClock()
    const server = await startNameServer(t, { clock, settings: { waitSecondsForService: '45' } })
    const peer = await server.connect()
    const lead = (name: string, peers: string, cluster = 'C') => {
      const fields = { uptimeMs: '99000', peers }
      return register(peer, {
        id: 0,
        name,
        addr: `${name}:1`,
        cluster,
        topics: { [cluster]: {} },
        fields
      })
    }
    await lead('a', 'a;b')
    await lead('x', 'x', 'Other')
    clock.advance(14_000)
    t.equal(await seen(peer, 'C'), 'code 1', 'no partial route')
    t.equal(await seen(peer, 'New'), 'code 1')
    t.match(await seen(peer, 'Other'), '0=x:1', 'another cluster does not wait')
    if (isBack) await lead('b', 'a;b')
    else clock.advance(1_000)
    t.match(await seen(peer, 'C'), '0=a:1')
    t.equal(await seen(peer, 'New'), 'code 17')
  })

// Seed 2000001019 with scaling: `updateTopic -c` reported success for one of two groups.
t.test('commands miss an awaited group before the name server has its record', async t => {
  const settings = { waitSecondsForService: '45' }
  const { server, connect } = await startNameServer(t, { clock: new FakeClock(), settings })
  const fields = { uptimeMs: '99000', peers: 'b' }
  await register(await connect(), { id: 0, name: 'a', addr: 'a:1', cluster: 'C', fields })
  const admin = new Admin({ nameServers: `127.0.0.1:${server.port}` })
  t.teardown(() => admin.close())
  const missing = groupsIn(await admin.nameServers.membership(), 'C').filter(isMissing)
  t.match(missing, [{ brokerName: 'b' }])
})
