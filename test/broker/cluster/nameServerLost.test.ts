// tier: thorough (a long series of cases)
/** Name servers that some or all members of a group cannot reach (R-E12). */
import t from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { pause } from '../../../src/platform/index.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { platform, until } from '../helpers.ts'
import { Group } from '../threeMembers.ts'

const NOWHERE = '127.0.0.1:1'
/** The time after which a leader hands over, and some more, ms. */
const HANDED_OVER_MS = 8_000

const knowsAll = ({ store }: Broker): boolean =>
  store.raft.status().members.every(({ active, unfit }) => active && !unfit)

t.test('a leader that no name server lists hands over to a member that one lists', async t => {
  const { server } = await startNameServer(t)
  const group = await Group.start(t, { namesrvAddr: `127.0.0.1:${server.port}` })
  const { leader, followers } = await group.settled()
  const [next, lost] = followers as [Broker, Broker]
  lost.config.update([['namesrvAddr', NOWHERE]])
  const { selfId } = lost.store.raft.status()
  await until(() =>
    leader.store.raft.status().members.some(({ id, unfit }) => id === selfId && unfit)
  )
  const rejected = await leader.store.raft.handOver(selfId)
  t.match(rejected, { ok: false, reason: /see its namesrvAddr/ })
  leader.config.update([['namesrvAddr', NOWHERE]])
  await until(() => next.term.isActive)
})

t.test('without any name server, the leader stays', async t => {
  const names = await startNameServer(t)
  const { port } = names.server
  const group = await Group.start(t, { namesrvAddr: `127.0.0.1:${port}` })
  const { leader } = await group.settled()
  await until(() => knowsAll(leader))
  const { term } = leader.store.raft
  await names.stop()
  await until(() => leader.store.raft.status().members.every(({ unfit }) => unfit))
  await pause(platform.clock, HANDED_OVER_MS)
  await startNameServer(t, { settings: { listenPort: String(port) } })
  await until(() => knowsAll(leader))
  t.equal(leader.store.raft.term, term)
})
