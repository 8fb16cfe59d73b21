// tier: thorough (waits for elections in real time)
import { rm } from 'node:fs/promises'
import t from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { thorough } from '../../helpers/needs.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  halt,
  memberSettings,
  newDirectory,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const voters = ({ store }: Broker): string =>
  store.raft
    .status()
    .members.filter(({ role }) => role === 'voter')
    .map(({ id }) => id)
    .sort()
    .join()

t.test('members with raftJoin join and leave automatically', async t => {
  const { server } = await startNameServer(t)
  const ports = await freePorts(3)
  const directory = newDirectory()
  const open = (at: number): Promise<Broker> =>
    startBroker(t, {
      namesrvAddr: `127.0.0.1:${server.port}`,
      storePathRootDir: `${directory}/${at}`,
      enableDLegerCommitLog: 'true',
      dLegerGroup: 'g',
      dLegerPeers: `n${at}-127.0.0.1:${ports[at]}`,
      dLegerSelfId: `n${at}`,
      raftJoin: String(at > 0)
    })
  // It founds no group, but waits for one.
  const early = await open(1)
  const bootstrapMember = await open(0)
  await serving(bootstrapMember)
  await new TestClient(t, bootstrapMember.address).send('T', 'first')
  const late = await open(2)
  await until(() => voters(bootstrapMember) === 'n0,n1,n2')
  t.notOk(early.term.isActive)

  await late.stop(() => Promise.resolve(false))
  t.equal(voters(bootstrapMember), 'n0,n1,n2', 'one that only restarts stays a member')
  const again = await open(2)
  await until(() => again.member.hasState())
  await again.stop(() => Promise.resolve(true))
  t.equal(voters(bootstrapMember), 'n0,n1', 'one that leaves does not')

  const back = await open(2)
  await until(() => voters(bootstrapMember) === 'n0,n1,n2')
  await halt(back)
  await rm(`${directory}/2`, { recursive: true })
  const emptied = await open(2)
  await until(() => emptied.member.hasState() && voters(bootstrapMember) === 'n0,n1,n2')
  t.equal((await new TestClient(t, emptied.address).read('T', 0)).length, 1)

  // The last but one voter is needed for its own removal.
  await emptied.stop(() => Promise.resolve(true))
  await early.stop(() => Promise.resolve(true))
  t.equal(voters(bootstrapMember), 'n0')
  t.equal((await new TestClient(t, bootstrapMember.address).send('T', 'last')).code, 0)
})

t.test(
  'a member that an operator removes stays out until it is started again',
  thorough(),
  async t => {
    const { server } = await startNameServer(t)
    const settings = await memberSettings(2, {
      namesrvAddr: `127.0.0.1:${server.port}`,
      raftJoin: 'true'
    })
    const open = (at: number): Promise<Broker> => startBroker(t, settings[at])
    const brokers = await Promise.all([open(0), open(1)])
    await until(() => brokers.some(broker => broker.term.isActive))
    const leader = brokers.find(broker => broker.term.isActive)!
    await serving(leader)
    const other = brokers.find(broker => broker !== leader)!
    const { selfId } = other.store.raft.status()
    await until(() => other.member.hasState() && other.store.raft.status().leaderId !== null)
    await new Promise(resolve => setTimeout(resolve, 1_100))
    t.match(await leader.store.raft.changeMembership({ op: 'remove', id: selfId }), {
      refusal: null
    })
    await until(() => other.store.raft.status().membership === 'removed')
    await new Promise(resolve => setTimeout(resolve, 1_500))
    t.equal(voters(leader), leader.store.raft.status().selfId)
    await halt(other)
    await open(Number(selfId.slice(1)))
    await until(() => voters(leader) === 'n0,n1')
  }
)
