// tier: fast
import t, { type Test } from 'tap'
import { followerBrokerId } from '../../../src/broker/config/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { compareText, MEMBER_LAGS, PullSysFlag, ResponseCode } from '../../../src/protocol/index.ts'
import { thorough } from '../../helpers/needs.ts'
import { Mortal } from '../../raft/node/killablePlatform.ts'
import {
  eventually,
  kill,
  leaderOf,
  memberSettings,
  platform,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const LONG_POLL = { sysFlag: PullSysFlag.suspend, suspendMs: 600_000 }

/** Starts three members, with one message in queue 0 of `T`, and a long poll at the leader. */
async function startGroup(t: Test, queueId: number, offset: number) {
  const settings = await memberSettings(3, { flushDiskType: 'SYNC_FLUSH' })
  const machines = settings.map(() => new Mortal(platform, 'boot'))
  const brokers = await Promise.all(
    settings.map((each, at) => startBroker(t, each, { platform: machines[at]! }))
  )
  const first = await leaderOf(brokers)
  t.equal((await new TestClient(t, first.address).send('T', 'before')).code, 0)
  await until(() => brokers.every(({ store }) => store.queues.maxOffset('T', 0) === 1))
  // On a busy machine, a leader may be replaced at once, and then redirects the pull.
  const { leader, consumer, held } = await eventually(async () => {
    const leader = await leaderOf(brokers)
    const consumer = new TestClient(t, leader.address)
    let isAnswered = false
    const held = consumer.pull('T', queueId, offset, LONG_POLL).finally(() => {
      isAnswered = true
    })
    await until(() => isAnswered || leader.holds.size === 1)
    return !isAnswered && { leader, consumer, held }
  })
  const others = brokers.filter(broker => broker !== leader)
  const machineOf = (broker: Broker) => machines[brokers.indexOf(broker)]!
  return { leader, others, machineOf, consumer, held }
}

const idOf = ({ config }: Broker): string => String(followerBrokerId(config.settings.selfId))

t.test('a former leader whose disk hangs redirects pulls until it has caught up', async t => {
  const { leader, others, machineOf, consumer, held } = await startGroup(t, 1, 0)
  let resume = (): void => {}
  const resumed = new Promise<null>(resolve => {
    resume = () => resolve(null)
  })
  t.teardown(resume)
  machineOf(leader).trouble = () => resumed
  await consumer.send('T', 'hangs', { queueId: 2 })
  await until(() => others.some(broker => broker.term.isActive))
  const next = others.find(broker => broker.term.isActive)!
  await new TestClient(t, next.address).send('T', 'after', { queueId: 3 })

  t.match(await held, {
    remark: MEMBER_LAGS,
    extFields: { suggestWhichBrokerId: idOf(next), nextBeginOffset: '0' }
  })
  t.match(
    await consumer.pull('CreatedSince', 0, 7, LONG_POLL),
    {
      code: ResponseCode.PULL_RETRY_IMMEDIATELY,
      extFields: { suggestWhichBrokerId: idOf(next), nextBeginOffset: '7' }
    },
    'a new pull keeps its offset, also for a topic that this member does not know'
  )
  t.match(
    await consumer.pull('T', 0, 0),
    { code: ResponseCode.SUCCESS, extFields: { suggestWhichBrokerId: idOf(next) } },
    'a pull that does not wait gets what there is'
  )

  const suggested = new Set<string>()
  let wasHeld = false
  await eventually(async () => {
    let isAnswered = false
    const pulling = consumer.pull('T', 1, 0, LONG_POLL).finally(() => {
      isAnswered = true
    })
    await until(() => {
      wasHeld ||= leader.holds.size === 1
      return isAnswered
    })
    suggested.add((await pulling).extFields!['suggestWhichBrokerId']!)
    return wasHeld && suggested.size === 2
  })
  t.same(
    [...suggested].sort(compareText),
    ['0', idOf(next)],
    'a consumer that returns waits, and tries id 0'
  )

  resume()
  const served = await eventually(async () => {
    const response = await consumer.pull('T', 3, 0, LONG_POLL)
    return response.remark !== MEMBER_LAGS && response
  })
  t.match(served, { code: ResponseCode.SUCCESS, extFields: { suggestWhichBrokerId: '0' } })
})

t.test(
  'a member without contact to its peers serves what it has, then redirects',
  thorough(),
  async t => {
    const { others, machineOf, consumer, held } = await startGroup(t, 0, 1)
    for (const broker of others) await kill(broker, machineOf(broker))
    const { remark, extFields } = await held
    t.equal(remark, MEMBER_LAGS)
    t.ok(others.map(idOf).includes(extFields!['suggestWhichBrokerId']!))
    t.equal(extFields!['nextBeginOffset'], '1')
    t.match(await consumer.pull('T', 0, 0, LONG_POLL), {
      code: ResponseCode.SUCCESS,
      extFields: { suggestWhichBrokerId: '0' }
    })
  }
)
