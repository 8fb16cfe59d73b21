// tier: thorough (simulates a cluster for each test)
/** Runs the examples that need a failed message or several brokers. */
import { once } from 'node:events'
import t from 'tap'
import { connect, DeadLetter, RetryLater } from '../../src/client/index.ts'
import { loadYaml } from '../../src/protocol/index.ts'
import {
  ADMIN,
  type SimulatedGroups,
  withGroups
} from '../broker/features/scaling/metadataExchange/simulatedGroups.ts'
import { exampleOf } from './examples.ts'

const NAMES = { brokerClusterName: 'RaftCluster', brokerName: 'RaftNode00' }
const HOUR_MS = 3_600_000
/** Simulated time in which clients and brokers act on a change. */
const EFFECT_MS = 3_000

// The import takes real time.
await loadYaml()

async function runExample(
  c: SimulatedGroups,
  name: string,
  values: Record<string, string> = {}
): Promise<string> {
  await c.pause(EFFECT_MS)
  const text = await c.run(exampleOf(name, values).join(' '))
  await c.pause(EFFECT_MS)
  return text
}

const clientOf = ({ cluster, client }: SimulatedGroups) =>
  connect(cluster.nameServerAddresses, { platform: client.platform, onError() {} })

t.test(
  'the examples for failed and scheduled messages act on them',
  withGroups(NAMES, async (t, c) => {
    await c.start('a')
    await runExample(c, 'updateTopic')
    const mq = await clientOf(c)
    const got: unknown[] = []
    await mq.consume('Orders', { group: 'billing' }, async (value, { signal }) => {
      got.push(value)
      if (value === 'fails') throw new RetryLater({ afterMs: HOUR_MS })
      if (value === 'hangs') await once(signal, 'abort')
    })
    const failing = { i: (await mq.send('Orders', 'fails')).messageId }
    await runExample(c, 'retryMessage', failing)
    await runExample(c, 'resendMessage', failing)
    await runExample(c, 'skipMessage', failing)
    await runExample(c, 'abortMessage', { i: (await mq.send('Orders', 'hangs')).messageId })
    t.match(await mq.counts('Orders', 'billing'), { dead: 1 })
    await runExample(c, 'discardDeadLetters')
    t.match(await mq.counts('Orders', 'billing'), { dead: 0 })

    const later = { keys: 'order-1001', delayMs: HOUR_MS }
    await mq.send('Orders', 'cancelled', later)
    await runExample(c, 'cancelMessage')
    await mq.send('Orders', 'early', later)
    await runExample(c, 'deliverMessageNow')
    t.strictSame(got, ['fails', 'fails', 'fails', 'hangs', 'early'])
    await mq.every({ everyMs: 24 * HOUR_MS }, 'Orders', 'report', { name: 'daily-report' })
    await runExample(c, 'removeRepeatingJob')
    t.strictSame(await mq.repeatingJobs(), [])
  })
)

t.test(
  'the examples for a stuck key act on it',
  withGroups(NAMES, async (t, c) => {
    await c.start('a')
    await c.run('updateTopic -c RaftCluster -t Orders -a +order.by=KEY')
    await c.run('updateSubGroup -c RaftCluster -g billing --attributes +key.on.exhausted=HOLD')
    const mq = await clientOf(c)
    const got: unknown[] = []
    await mq.consume('Orders', { group: 'billing', orderly: true }, value => {
      got.push(value)
      if (value === 'bad') throw new DeadLetter('invalid')
    })
    const s = new Date(c.client.platform.clock.wallMs() - HOUR_MS).toISOString()
    for (const value of ['bad', 'good'])
      await mq.send('Orders', value, { shardingKey: 'customer-42' })
    await runExample(c, 'retryKey')
    await runExample(c, 'skipKey')
    await runExample(c, 'rewindKey', { s })
    t.strictSame(got, ['bad', 'bad', 'good', 'bad'])
  })
)

t.test(
  'the examples for members change a Raft group',
  withGroups(
    { ...NAMES, enableDLegerCommitLog: 'true', dLegerGroup: 'RaftNode00' },
    async (t, c) => {
      const machines = ['a', 'b', 'c', 'd']
      const peers = machines.map((name, at) => `n${at}-${c.machine(name).ip}:40911`)
      const start = (at: number, members: number) =>
        c.start(machines[at]!, {
          dLegerSelfId: `n${at}`,
          dLegerPeers: peers.slice(0, members).join(';')
        })
      const [n0, n1] = await Promise.all([start(0, 3), start(1, 3), start(2, 3)])
      const [, added] = await Promise.all([start(3, 4), runExample(c, 'raftAddMember')])
      t.match(added, 'n3 is a voter')
      t.match(await runExample(c, 'raftRemoveMember'), 'n3 was removed')
      t.match(await runExample(c, 'raftCaughtUp'), 'Yes: n1 has caught up')
      t.match(await runExample(c, 'raftMayStop'), 'keeps 2 of 3 voters without n1')
      await runExample(c, 'raftTransferLeader')
      t.ok(n1.term.isActive)
      await runExample(c, 'raftWriteOff')
      await runExample(c, 'raftUpdateMember')
      await c.until(() => n0.term.isActive)
    }
  )
)

t.test(
  'the examples for a slave let it lead, and then vote',
  withGroups(NAMES, async (t, c) => {
    await c.start('a')
    const slave = await c.start('b', { brokerId: '1', brokerRole: 'SLAVE' })
    await runExample(c, 'siteTakeOver', { b: slave.address })
    t.ok(slave.term.isActive)
    t.match(await runExample(c, 'raftPromote'), 'has 2 voters')
  })
)

t.test(
  'the examples for scaling replace a broker group',
  withGroups(NAMES, async (t, c) => {
    await c.start('a')
    await runExample(c, 'updateTopic')
    const added = await c.start('b', { brokerName: 'RaftNode01' })
    await runExample(c, 'spreadTopics')
    t.ok(added.topics.find('Orders'))
    await runExample(c, 'drainBrokerGroup')
    await c.kill('a')
    await runExample(c, 'removeBrokerGroup')
    t.match(await runExample(c, 'check'), /^OK/)
  })
)

t.test(
  'the examples for accounts of 4.x change them',
  withGroups({ ...NAMES, aclEnable: 'true' }, async (t, c) => {
    const file = `accounts:\n  - {accessKey: ${ADMIN}, secretKey: ${ADMIN}, admin: true}\n`
    const { access } = await c.start('a', {}, file)
    await runExample(c, 'updateAclConfig')
    t.strictSame(access!.names(), [ADMIN, 'checkout'])
    await runExample(c, 'deleteAclConfig')
    await runExample(c, 'updateGlobalWhiteAddr')
    t.strictSame([access!.names(), access!.whiteTexts()], [[ADMIN], ['10.0.0.21', '10.0.0.22']])
    t.match(await runExample(c, 'clusterAclConfigVersion'), 'RaftNode00')
  })
)
