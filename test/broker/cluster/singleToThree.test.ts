// tier: thorough (waits for timeouts in real time)
/** A broker that ran alone is configured as one of three. */
import { renameSync } from 'node:fs'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../../src/launch/commands/storeCommands.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  leaderOf,
  memberSettings,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const ALL_UP = /^OK: b is led by n\d, 3 of 3 members are up/

async function assertRejectsSends(t: Test, broker: Broker): Promise<void> {
  await serving(broker)
  const response = await new TestClient(t, broker.address).send('Orders', 'alone')
  t.match(response, { code: 14, remark: 'waits for the other members in its dLegerPeers' })
}

/** Returns a name server and the settings of three members, none of which runs. */
async function machines(t: Test) {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const common = { namesrvAddr, brokerClusterName: 'C', shutdownGraceSeconds: '0' }
  const members = await memberSettings(3, { ...common, brokerName: 'b' })
  const mqadmin = async (line: string): Promise<string> => {
    let text = ''
    const write = (more: string): void => {
      text += more
    }
    const io = { stdout: write, stderr: write, env: { NAMESRV_ADDR: namesrvAddr }, platform }
    await runMqadmin(line.split(' '), io, STORE_COMMANDS)
    return text
  }
  const shows = (line: string, pattern: RegExp): Promise<string> => {
    let text = ''
    return eventually(async () => {
      text = await mqadmin(line)
      return pattern.test(text) && text
    }).catch(() => Promise.reject(new Error(`${line}: ${text}`)))
  }
  const storeOf = (at: number): string => members[at]!['storePathRootDir']!
  return {
    members,
    mqadmin,
    shows,
    storeOf,
    start: (at: number, more: Settings = {}) => startBroker(t, { ...members[at], ...more }),
    /** Runs a single broker on that member's store, and sends one message. */
    async runAlone(at: number, more: Settings = { brokerName: 'b' }): Promise<void> {
      const broker = await startBroker(t, { ...common, storePathRootDir: storeOf(at), ...more })
      await serving(broker)
      await shows('updateTopic -c C -t Orders -r 1 -w 1', /success/)
      await shows(`sendMessage -t Orders -p tried-${at}`, /SEND_OK/)
      await broker.stop()
    },
    async replaceStore(at: number, broker: Broker): Promise<void> {
      await broker.stop()
      renameSync(storeOf(at), `${storeOf(at)}.old`)
    }
  }
}

for (const [at, brokerName] of [
  [0, 'b'],
  [2, '']
] as const)
  t.test(`a single broker named "${brokerName}" becomes the first of three as n${at}`, async t => {
    const { runAlone, start, shows, mqadmin } = await machines(t)
    await runAlone(at, { brokerName })
    const first = await start(at)
    await assertRejectsSends(t, first)
    t.match(await shows('check', /LMQ4103/), /^CRITICAL: .*LMQ4103.*start n\d, n\d/)
    t.match(await mqadmin('printMsg -t Orders'), `tried-${at}`, 'it still serves readers')
    const second = await start(1)
    await shows('sendMessage -t Orders -p two', /SEND_OK/)
    await shows('check', RegExp(`^WARNING: .*LMQ4102: [^;]*: n${2 - at};`))
    await first.stop()
    const restarted = await start(at)
    const third = await start(2 - at)
    await shows('check', ALL_UP)
    t.match(await mqadmin('raftAddMember -c C -i n1'), 'n1 is a voter of the group.')
    await restarted.stop()
    await leaderOf([second, third])
    const stored = await shows('printMsg -t Orders', /BODY: two/)
    t.match(stored, RegExp(`queueOffset=0,.*tried-${at}.*queueOffset=1,.*two`, 's'))
    t.notMatch(stored, 'alone')
  })

t.test('a single member grows if the empty ones have started first', async t => {
  const { members, runAlone, start, shows } = await machines(t)
  await runAlone(0, { ...members[0], dLegerPeers: members[0]!['dLegerPeers']!.split(';')[0]! })
  for (const at of [1, 2, 0]) await start(at)
  await shows('check', ALL_UP)
  await shows('printMsg -t Orders', /tried-0/)
})

t.test('a single broker goes on alone after the commands that check prints', async t => {
  const { runAlone, start, shows, mqadmin } = await machines(t)
  await runAlone(0)
  const broker = await start(0)
  const advice = await shows('check', /LMQ4103/)
  for (const [line] of advice.matchAll(/raftRemoveMember -b \S+ -i \w+/g))
    t.match(await mqadmin(line), 'no longer expects it')
  t.match(await mqadmin('sendMessage -t Orders -p x'), 'SEND_OK')
  await broker.stop()
  await start(0)
  await shows('check', /^OK: .* 1 of 1 members/)
  t.match(await mqadmin('sendMessage -t Orders -p x'), 'SEND_OK')
})

t.test('of three stores that ran alone, the operator keeps any one', async t => {
  const { runAlone, start, shows, replaceStore } = await machines(t)
  for (const at of [0, 1, 2]) await runAlone(at)
  const brokers = await Promise.all([0, 1, 2].map(at => start(at)))
  await shows('check', /^CRITICAL: .*only one store can stay/)
  for (const broker of brokers) await assertRejectsSends(t, broker)
  for (const at of [1, 2]) await replaceStore(at, brokers[at]!)
  for (const at of [1, 2]) await start(at)
  await shows('sendMessage -t Orders -p three', /SEND_OK/)
  await shows('check', ALL_UP)
  await shows('printMsg -t Orders', /tried-0.*three/s)
})

t.test('a single broker leaves the routes to a group that has formed without it', async t => {
  const { members, runAlone, start, shows, mqadmin, replaceStore } = await machines(t)
  // Each start raises its term, by which name servers choose a leader.
  for (let starts = 0; starts < 3; starts++) await runAlone(0)
  const dLegerPeers = members[0]!['dLegerPeers']!.split(';').slice(1).join(';')
  await leaderOf(await Promise.all([1, 2].map(at => start(at, { dLegerPeers }))))
  await shows('updateTopic -c C -t Orders', /success/)
  const late = await start(0)
  await eventually(async () =>
    (await findings(late)).some(({ details }) => /has formed the group.* rename /.test(details))
  )
  await shows('sendMessage -t Orders -p x', /SEND_OK/)
  await replaceStore(0, late)
  await start(0)
  t.match(await mqadmin('raftAddMember -c C -i n0'), 'n0 is a voter')
})

t.test('removed members are not missed, and those of a restored store are', async t => {
  const { members, start, shows, mqadmin, storeOf } = await machines(t)
  const brokers = await Promise.all([0, 1, 2].map(at => start(at)))
  await shows('updateTopic -c C -t Orders', /success/)
  await shows('check', ALL_UP)
  for (const at of [1, 2]) {
    t.match(await mqadmin(`raftRemoveMember -b ${brokers[0]!.address} -i n${at}`), 'was removed')
    await brokers[at]!.stop()
  }
  await brokers[0]!.stop()
  const alone = await start(0)
  await shows('check', /^OK: .* 1 of 1 members/)
  t.match(await mqadmin('sendMessage -t Orders -p x'), 'SEND_OK')
  await alone.stop()
  const address = /n0-([^;]+)/.exec(members[0]!['dLegerPeers']!)![1]
  await mqadmin(`raftRestore -p ${storeOf(0)} -i n0 -a ${address} -y`)
  await start(0)
  await shows('check', /^WARNING: .*LMQ4102: [^;]*: n1, n2;/)
  t.match(await mqadmin('sendMessage -t Orders -p x'), 'SEND_OK')
})

t.test('an open single broker becomes the first of three with accounts', async t => {
  const { runAlone, start, shows } = await machines(t)
  await runAlone(1)
  const accounts = {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    raftSecret: 'secret-of-the-members',
    initAuthenticationUser: '{"username":"admin","password":"password-of-admin"}',
    innerClientAuthenticationCredentials: '{"accessKey":"inner","secretKey":"password-of-inner"}'
  }
  const brokers = await Promise.all([0, 1, 2].map(at => start(at, accounts)))
  await until(() => brokers.every(({ store }) => store.raft.status().membership === 'voter'))
  await until(() => brokers.every(({ gate }) => gate.account('admin')?.isSuper === true))
  await shows('topicList', /Orders/)
})
