// tier: thorough (starts many brokers)
import t from 'tap'
import {
  EpochEntryCache,
  HARuntimeInfo,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { NO_ITEMS } from '../../helpers/patterns.ts'
import {
  halt,
  newDirectory,
  platform,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'
import { Group } from '../threeMembers.ts'

async function haStatus(client: TestClient): Promise<HARuntimeInfo> {
  return HARuntimeInfo.decode((await client.invoke(RequestCode.GET_BROKER_HA_STATUS)).body)
}

async function epochs(client: TestClient): Promise<EpochEntryCache> {
  return EpochEntryCache.decode((await client.invoke(RequestCode.GET_BROKER_EPOCH_CACHE)).body)
}

/** Polls until the response is as expected. */
async function eventually<T>(
  invoke: () => Promise<T>,
  expected: (response: T) => boolean
): Promise<T> {
  const endMs = platform.clock.monotonicMs() + 30_000
  for (;;) {
    const response = await invoke()
    if (expected(response) || platform.clock.monotonicMs() > endMs) return response
  }
}

t.test('the state of the group, as the tools of RocketMQ 5 ask for it', async t => {
  const group = await Group.start(t)
  const { leader, followers } = await group.settled()
  const master = new TestClient(t, leader.address)
  const slaves = followers.map(({ address }) => new TestClient(t, address))

  t.test('a leader knows how far its followers are', async t => {
    const sent = await master.send('HA', Buffer.alloc(100_000))
    t.equal(sent.code, ResponseCode.SUCCESS)
    const isCaughtUp = (info: HARuntimeInfo): boolean =>
      info.haConnectionInfo.every(({ diff }) => diff === 0)
    const info = await eventually(() => haStatus(master), isCaughtUp)
    const end = info.masterCommitLogMaxOffset
    t.ok(end > 100_000, 'bytes of the log')
    t.match(info, { master: true, inSyncSlaveNums: 2 })
    t.strictSame(
      new Set(info.haConnectionInfo.map(({ addr }) => addr)),
      new Set(followers.map(({ address }) => address))
    )
    for (const slave of info.haConnectionInfo)
      t.match(slave, { slaveAckOffset: end, transferFromWhere: end, inSync: true })
  })

  t.test('the speed of the last second shows on both sides', async t => {
    const isFast = ({ transferredByteInSecond }: { transferredByteInSecond: number }): boolean =>
      transferredByteInSecond > 100_000
    let [isSent, isReceived] = [false, false]
    // The bytes of one send are too few for a second that a stall stretches.
    await eventually(
      async () => {
        await master.send('HA', Buffer.alloc(100_000))
        await new Promise(resolve => setTimeout(resolve, 200))
        isSent ||= (await haStatus(master)).haConnectionInfo.some(isFast)
        isReceived ||= isFast((await haStatus(slaves[0]!)).haClientRuntimeInfo)
      },
      () => isSent && isReceived
    )
    t.ok(isSent)
    t.ok(isReceived)
  })

  t.test('a follower reports its own state', async t => {
    const { masterCommitLogMaxOffset: end } = await haStatus(master)
    const beganMs = platform.clock.wallMs()
    const info = await eventually(
      () => haStatus(slaves[0]!),
      ({ haClientRuntimeInfo: own }) => own.maxOffset === end && own.lastReadTimestamp >= beganMs
    )
    t.match(info, { master: false, haConnectionInfo: NO_ITEMS })
    const { masterAddr, maxOffset, lastReadTimestamp } = info.haClientRuntimeInfo
    t.equal(masterAddr, leader.address)
    t.equal(maxOffset, end)
    t.ok(lastReadTimestamp <= platform.clock.wallMs() + 1)
  })

  t.test('a member that lags by more than haMaxGapNotInSync is not in sync', async t => {
    const set = (value: string): ReturnType<TestClient['invoke']> =>
      master.invoke(
        RequestCode.UPDATE_BROKER_CONFIG,
        null,
        Buffer.from(`haMaxGapNotInSync=${value}`)
      )
    await set('0')
    const { inSyncSlaveNums, haConnectionInfo } = await haStatus(master)
    t.equal(inSyncSlaveNums, 0)
    t.strictSame(
      haConnectionInfo.map(({ inSync }) => inSync),
      [false, false]
    )
    await set('268435456')
    t.equal((await haStatus(master)).inSyncSlaveNums, 2)
  })

  t.test('a new leader begins an epoch where the one before ended', async t => {
    const before = await epochs(master)
    t.match(before, { clusterName: 'C', brokerName: 'b', brokerId: 0 })
    t.equal(before.epochList[0]?.startOffset, 0)
    t.equal(before.epochList.at(-1)?.endOffset, 2 ** 63, 'it goes on')
    await group.kill(leader)
    await until(() => followers.some(broker => broker.term.isActive))
    const successor = followers.findIndex(broker => broker.term.isActive)
    const after = await epochs(slaves[successor]!)
    const [last, next] = after.epochList.slice(-2)
    t.equal(last?.epoch, before.epochList.at(-1)?.epoch)
    t.equal(last?.endOffset, before.maxOffset)
    t.equal(next?.startOffset, before.maxOffset)
    t.ok(after.maxOffset > before.maxOffset)
    const other = slaves[1 - successor]!
    const isSame = ({ maxOffset }: EpochEntryCache): boolean => maxOffset === after.maxOffset
    const same = await eventually(() => epochs(other), isSame)
    t.strictSame(same.epochList, after.epochList)
  })

  t.test('a member that is down is no longer listed as a slave', async t => {
    const successor = followers.findIndex(broker => broker.term.isActive)
    const info = await haStatus(slaves[successor]!)
    t.strictSame(
      info.haConnectionInfo.map(({ addr }) => addr),
      [followers[1 - successor]!.address]
    )
  })
})

t.test('epochs of earlier starts are read from the disk', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const ends: number[] = []
  for (let start = 1; start <= 3; start++) {
    const broker = await startBroker(t, settings)
    await serving(broker)
    const client = new TestClient(t, broker.address)
    await client.send('HA', `start ${start}`)
    const { epochList, maxOffset } = await epochs(client)
    t.strictSame(
      epochList.map(({ startOffset }) => startOffset),
      [0, ...ends]
    )
    t.match(await haStatus(client), { master: true, haConnectionInfo: NO_ITEMS })
    ends.push(maxOffset)
    await halt(broker)
  }
})
