// tier: default
import t from 'tap'
import { register, seen, startNameServer } from './helpers.ts'

t.test('a relayed registration is fenced by the term and by the version of the topics', async t => {
  const peer = await (await startNameServer(t)).connect()
  const relay = (addr: string, stateVersion: number, counter: number, perm: number) =>
    register(peer, {
      id: 0,
      addr,
      version: { stateVersion, counter },
      topics: { T: { perm } },
      fields: { relayed: 'true', topicChanges: String(counter) }
    })
  await register(peer, { id: 1, addr: 'a:1' })
  await relay('b:1', 5, 7, 6)
  const route = await seen(peer, 'T')
  t.match(route, '0=b:1')
  await relay('a:1', 4, 7, 4)
  await relay('b:1', 3, 7, 4)
  await relay('b:1', 5, 6, 4)
  t.equal(await seen(peer, 'T'), route)
  await relay('a:1', 6, 7, 6)
  t.match(await seen(peer, 'T'), '0=a:1')
})

t.test('a follower without a leader withdraws only a leader that it has registered', async t => {
  const server = await startNameServer(t)
  const [follower, other] = [await server.connect(), await server.connect()]
  const leader = { id: 0, addr: 'b:1', topics: { T: { perm: 6 } } }
  const fields = { leaderless: 'true' }
  await register(follower, { ...leader, fields: { relayed: 'true' } })
  await register(follower, { id: 1, addr: 'a:1' })
  await register(other, { id: 3, addr: 'c:1', fields })
  t.match(await seen(other, 'T'), '0=b:1')
  await register(follower, { id: 1, addr: 'a:1', fields })
  t.notMatch(await seen(other, 'T'), '0=b:1')
  t.match(await seen(other, 'T'), '1=a:1')
  await register(await server.connect(), leader)
  await register(follower, { id: 1, addr: 'a:1', fields })
  t.match(await seen(other, 'T'), '0=b:1')
})
