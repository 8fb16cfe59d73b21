// tier: thorough (simulates a cluster for each test)

import t from 'tap'
import { userCommands } from '../../../../../src/broker/features/access/accounts/auth/index.ts'
import { QUOTAS } from '../../../../../src/broker/features/access/quotas/definitions.ts'
import { setBan } from '../../../../../src/broker/features/cluster/clusterMetadata/forbiddenReads.ts'
import {
  MetadataExchange,
  syncMetadata
} from '../../../../../src/broker/features/scaling/metadataExchange/index.ts'
import { type Broker, handleProbe, recordRestore } from '../../../../../src/broker/index.ts'
import {
  loadYaml,
  RequestCode,
  request,
  requestOf,
  response,
  SAMPLE_SECRET_KEYS,
  signed
} from '../../../../../src/protocol/index.ts'
import { CLUSTER, REQUEST_MODES } from '../../../../../src/store/index.ts'
import { ADMIN, withGroups } from './simulatedGroups.ts'

const inner = (secretKey: string) => ({
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'inner', secretKey })
})
const SECURED = {
  authenticationEnabled: 'true',
  authorizationEnabled: 'true',
  initAuthenticationUser: JSON.stringify({ username: ADMIN, password: ADMIN }),
  ...inner('of inner')
}
/** Covers two comparisons. */
const COMPARED_MS = 11_000

const usersOf = ({ auth }: Broker): string =>
  auth
    .users('')
    .flatMap(({ username, isSuper }) => (isSuper ? [] : username))
    .join()

/** Writes a user without a version, as 0.4.0 does. */
const putOldUser = (broker: Broker, username: string, password = 'old') =>
  broker.term.execute(userCommands({ username, password }, undefined)[0]!, CLUSTER)

t.test(
  'a group that is new, or was down, takes over changes and deletions',
  withGroups(SECURED, async (t, c) => {
    await c.start('a')
    for (const line of [
      'createUser -u shop -p first',
      'createAcl -s User:shop -r Topic:T -a Pub -d Allow',
      'updateQuota -d --storedBytes 1M',
      'updateTopic -t T',
      'updateSubGroup -g G -r 3',
      'setConsumeMode -t T -g G -m POP',
      'updateBrokerConfig -k fileReservedTime -v 500'
    ])
      await c.run(`${line} -c C`)
    const stateOf = (broker: Broker) => [
      usersOf(broker),
      broker.auth.acls('', '').length,
      QUOTAS.get(broker.store.tables, '')?.storedBytes,
      broker.groups.find('G')?.retryMaxTimes,
      REQUEST_MODES.get(broker.store.tables, 'T@G')?.mode,
      broker.config.values.fileReservedTime
    ]
    t.strictSame(stateOf(await c.start('b')), ['shop', 1, 2 ** 20, 3, 'POP', 500])
    await c.kill('b')
    for (const line of [
      'deleteUser -u shop',
      'deleteSubGroup -g G',
      'updateBrokerConfig -k fileReservedTime -v 600'
    ])
      await c.run(`${line} -c C`, 1)
    const b = await c.start('b')
    t.strictSame(stateOf(b), ['', 0, 2 ** 20, undefined, 'POP', 600])
    t.match(await syncMetadata(b.term), { groups: [{ brokerName: 'a', hasAll: true }] })
    await c.run('check')
  })
)

t.test(
  'a loop over the groups succeeds although the exchange is faster',
  withGroups(SECURED, async (t, c) => {
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    await c.run('check')
    await c.run('createUser -c C -u shop -p first')
    t.match(await c.run('createUser -c C -u shop -p other', 1), /existed/)
    await c.run('updateUser -c C -u shop -p second -k 3')
    t.equal(b.auth.find('shop')?.previous?.secretKey, 'first')
    await c.pause(COMPARED_MS)
    t.equal(b.auth.find('shop')?.previous, null)
    await c.run('check')
    t.match(await c.run('deleteUser -c C -u shop'), b.address)
    await c.run('updateSubGroup -c C -g G --attributes +key.max.rate=5')
    await c.run('updateSubGroup -c C -g G --attributes=-key.max.rate')
    await c.run('updateTopic -c C -t T')
    await b.term.commitOffsetAndWait({ group: 'G', topic: 'T', queueId: 0, offset: 0 })
    await c.run('deleteSubGroup -c C -g G -r true')
    t.strictSame(b.store.tables.topicsOf('G'), [])
    await c.run(`updateUser -c C -u ${ADMIN} -p changed`)
    t.strictSame(
      [a, b].map(({ auth }) => auth.user(ADMIN)?.password),
      ['changed', 'changed']
    )
  })
)

t.test(
  'a deletion beats an earlier change from a clock that is ahead',
  withGroups({}, async (t, c) => {
    c.machine('b').wallOffsetMs += 3_600_000
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    await c.run(`createUser -b ${b.address} -u shop -p first`)
    await c.run(`deleteUser -b ${a.address} -u shop`)
    await c.pause(COMPARED_MS)
    t.strictSame([a, b].map(usersOf), ['', ''])
  })
)

t.test(
  'a silent group delays one change, and gets all when it responds',
  withGroups({}, async (t, c) => {
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    const { scheduler } = c.cluster
    const beganMs = scheduler.nowMs
    scheduler.stall(c.machine('b').process!, 40_000)
    for (const name of 'xyz') await c.run(`createUser -b ${a.address} -u ${name} -p first`)
    t.ok(scheduler.nowMs - beganMs < 2_000)
    t.match(await syncMetadata(a.term), { groups: [{ hasAll: false }] })
    await c.until(() => usersOf(b) === 'x,y,z')
  })
)

t.test(
  'a setting for one broker stays there, also after a restart',
  withGroups({}, async (t, c) => {
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    await c.run('updateBrokerConfig -c C -k fileReservedTime -v 500')
    await c.run(`updateBrokerConfig -b ${b.address} -k fileReservedTime -v 7`)
    await c.run('updateBrokerConfig -c C -k maxTopics -v 900')
    const hours = ({ config }: Broker) => config.values.fileReservedTime
    t.strictSame([a, b].map(hours), [500, 7])
    t.equal(await c.run('spreadTopics -b b'), 'fileReservedTime is 500 at a, but 7 at b\n')
    t.match(await c.run('check'), /; fileReservedTime is \d+ at ., but \d+ at .\n/)
    await c.kill('b')
    const { appliedClusterSettings } = b.config.values
    t.equal(hours(await c.start('b', { fileReservedTime: '7', appliedClusterSettings })), 7)
    await c.run('updateBrokerConfig -c C -k fileReservedTime -v 400 -r false')
    t.equal(hours(await c.start('c', { fileReservedTime: '9' })), 9)
  })
)

t.test(
  'automatic groups and initial users replace and revive nothing',
  withGroups(SECURED, async (t, c) => {
    const a = await c.start('a')
    await c.run('createUser -c C -u former -p first -t Super')
    await c.run('deleteUser -c C -u former')
    const b = await c.start('b', {
      initAuthenticationUser: '{"username":"former","password":"first"}'
    })
    const link = [c.machine('a').ip, c.machine('b').ip] as const
    c.cluster.network.block(...link)
    await c.run(`updateSubGroup -b ${a.address} -g G -r 3`)
    await Promise.all([b.groups.ensure('G'), b.groups.ensure('Local')])
    c.cluster.network.unblock(...link)
    await c.pause(COMPARED_MS)
    for (const { groups, auth } of [a, b])
      t.strictSame([groups.find('G')?.retryMaxTimes, auth.user('former')], [3, undefined])
    t.equal(a.groups.find('Local'), undefined)
    await c.run('check')
  })
)

t.test(
  'with accounts, a new group serves nothing while the others are down, unlike an old one',
  withGroups(SECURED, async (t, c) => {
    await c.start('a')
    await c.run('createUser -c C -u shop -p first')
    await c.kill('a')
    const b = await c.start('b')
    await c.run('topicRoute -t b', 1)
    t.match(await c.run('check', 2), /LMQ4060/)
    await c.start('a')
    await c.pause(COMPARED_MS)
    t.equal(usersOf(b), 'shop')
    await c.run('topicRoute -t b')
    await Promise.all([c.kill('a'), c.kill('b')])
    await c.start('b')
    await c.run('topicRoute -t b')
  })
)

for (const fault of ['stopped', 'frozen', 'lost', 'lost, and has left it its address'])
  t.test(
    `without accounts, a new group serves although the other one is ${fault}`,
    withGroups({}, async (t, c) => {
      await c.start('a')
      await c.run('updateSubGroup -c C -g G -r 3')
      await c.pause(COMPARED_MS)
      const machine = c.machine('a')
      if (fault === 'stopped') await c.kill('a')
      else if (fault === 'frozen') c.cluster.scheduler.stall(machine.process!, 40_000)
      else {
        c.cluster.network.powerLost(machine)
        machine.powerLoss()
      }
      const beganMs = c.cluster.scheduler.nowMs
      const isSuccessor = fault.includes('address')
      if (isSuccessor) machine.powerOn()
      const b = await c.start(isSuccessor ? 'a' : 'b', { brokerName: 'b', storePathRootDir: '/b' })
      await c.run('topicRoute -t b')
      await c.run(`updateTopic -b ${b.address} -t T`)
      t.ok(c.cluster.scheduler.nowMs - beganMs < 6_000)
      if (isSuccessor) return
      if (fault === 'lost') machine.powerOn()
      if (fault !== 'frozen') await c.start('a')
      await c.until(() => b.groups.find('G')?.retryMaxTimes === 3)
    })
  )

t.test(
  'a store that starts under another name does not miss its former one',
  withGroups({}, async (t, c) => {
    await Promise.all([c.start('a'), c.start('b'), c.start('c')])
    await c.run('updateTopic -c C -t T -o true')
    await Promise.all([c.kill('a'), c.kill('c')])
    await c.start('a', { brokerName: 'renamed' })
    t.match(await c.run('check', 2), /broker group c is missing/)
    await c.start('c')
    await c.pause(COMPARED_MS)
    await c.run('check')
    await c.run('updateTopic -c C -t New')
  })
)

t.test(
  'with accounts, a new group says for whom it waits, and serves after the advised command',
  withGroups(SECURED, async (t, c) => {
    await c.start('a')
    await c.kill('a')
    const b = await c.start('b')
    const advice = /start a\. .* run mqadmin (removeBrokerGroup -b a --force)/
    t.match(await handleProbe(b, '/ready'), { status: 503, body: advice })
    t.match(await c.run('check', 2), advice)
    const rejection = await c.run(`updateTopic -b ${b.address} -t T`, 1)
    t.match(rejection, 'until this new broker group has the users')
    await c.run(advice.exec(rejection)![1]!)
    await c.until(async () => (await handleProbe(b, '/ready'))?.status === 200)
    await c.run('updateTopic -c C -t T')
    await c.run('check')
  })
)

t.test(
  'a new or restored group that has the users of one group does not wait for a frozen one',
  withGroups(SECURED, async (t, c) => {
    await Promise.all([c.start('a'), c.start('b')])
    await c.run('createUser -c C -u shop -p first')
    const { scheduler } = c.cluster
    const beganMs = scheduler.nowMs
    scheduler.stall(c.machine('a').process!, 60_000)
    const added = await c.start('c')
    await c.until(() => !added.clusterMetadata.isJoining)
    t.equal(usersOf(added), 'shop')
    const { disk } = c.machine('c').process!.platform
    await recordRestore(disk, '/store', { restoredIndex: 0, restoredMembers: 1 })
    await c.kill('c')
    const { sites } = await c.start('c')
    await c.until(() => !sites.restored.isOutdated)
    t.ok(scheduler.nowMs - beganMs < 15_000)
  })
)

t.test(
  'differences from before the upgrade are reported, and never merged',
  withGroups({}, async (t, c) => {
    const before = await Promise.all([c.start('a'), c.start('b')])
    for (const broker of before) {
      await putOldUser(broker, 'agreed')
      await putOldUser(broker, 'changed', broker.address)
    }
    await putOldUser(before[1], 'deleted')
    await Promise.all([c.kill('a'), c.kill('b')])
    const all = [await c.start('a'), await c.start('b'), await c.start('c')] as const
    await c.pause(COMPARED_MS)
    t.strictSame(all.map(usersOf), ['agreed,changed', 'agreed,changed,deleted', 'agreed'])
    const report = await c.run('check', 1)
    for (const part of [/LMQ4062/, /user changed/, /user deleted/]) t.match(report, part)
    t.notMatch(report, /agreed/)
    t.match(await syncMetadata(all[1].term), { groups: [{ hasAll: false }, { hasAll: false }] })
    await c.run('deleteUser -c C -u deleted')
    await c.run('updateUser -c C -u changed -p new')
    await c.pause(COMPARED_MS)
    await c.run('check')
  })
)

t.test(
  'a party without the secret can neither read nor inject users',
  withGroups(SECURED, async (t, c) => {
    const a = await c.start('a')
    await c.run('createUser -c C -u shop -p first')
    const others = [
      await c.start('b', inner('guessed')),
      await c.start('c', { authenticationEnabled: 'false', authorizationEnabled: 'false' }),
      await c.start('d', { innerClientAuthenticationCredentials: '' }),
      await c.start('e', { brokerClusterName: 'Other' })
    ]
    others[0]!.server.handle(RequestCode.EXCHANGE_CLUSTER_METADATA, ({ body }) =>
      response(0, null, null, body)
    )
    for (const { address } of others) await c.run(`createUser -b ${address} -u evil -p first`)
    await c.pause(COMPARED_MS)
    t.strictSame([a, ...others].map(usersOf), ['shop', 'evil', 'evil', 'evil', 'evil'])
    const report = await c.run('check -c C', 2)
    for (const part of [/LMQ4060.*no shared secret/, /LMQ4061.*no shared secret/])
      t.match(report, part)
    for (const name of 'bcd') await c.run(`topicRoute -t ${name}`, 1)
    t.match(await c.run('spreadTopics -b d', 1), /lacks the metadata/)
    await c.kill('b')
    const corrected = await c.start('b')
    await c.until(() => usersOf(corrected).includes('shop'))
  })
)

t.test(
  "a group that has missed the rotation of the brokers' password catches up",
  withGroups(SECURED, async (t, c) => {
    await Promise.all([c.start('a'), c.start('b')])
    await c.kill('b')
    await c.run('updateUser -c C -u inner -p rotated', 1)
    await c.run('createUser -c C -u shop -p first', 1)
    t.equal(usersOf(await c.start('b')), '', 'the old one is revoked')
    await c.kill('b')
    t.equal(usersOf(await c.start('b', inner('rotated'))), 'shop')
  })
)

t.test(
  'tombstones are bounded, and an old store revives nothing',
  withGroups({}, async (t, c) => {
    c.machine('a').memoryBytes = 2 ** 27
    const [a] = await Promise.all([c.start('a'), c.start('b')])
    await c.run('createUser -c C -u shop -p first')
    await c.run('updateSubGroup -c C -g Old')
    await c.kill('b')
    await c.run('removeBrokerGroup -b b --force')
    await c.run('deleteUser -c C -u shop')
    await c.run('deleteSubGroup -c C -g Old')
    const counts: number[] = []
    for (const round of 'xy') {
      const names = Array.from({ length: 300 }, (_, i) => `${round}${i}`)
      await Promise.all(
        names.map(name =>
          a.clusterMetadata.record(a.term, 'consumerGroup', name, () => null, CLUSTER)
        )
      )
      await c.pause(COMPARED_MS)
      counts.push([...a.clusterMetadata.keysOf('consumerGroup')].length)
    }
    t.ok(counts[0]! < 300 && counts[0] === counts[1], String(counts))
    const b = await c.start('b')
    await c.pause(COMPARED_MS)
    t.strictSame([usersOf(a), usersOf(b), a.groups.find('Old')], ['', '', undefined])
    t.match(await c.run('check', 1), /consumerGroup Old/)
  })
)

t.test(
  'a group whose memory is full takes deletions, and the rest later',
  withGroups({}, async (t, c) => {
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    await c.run('createUser -c C -u former -p first')
    let otherBytes = b.platform.memory.shares.state.limitBytes
    b.platform.memory.shares.state.track(() => otherBytes)
    await c.run(`createUser -b ${a.address} -u shop -p first`)
    await c.run(`deleteUser -b ${a.address} -u former`, 1)
    await c.pause(COMPARED_MS)
    t.equal(usersOf(b), '')
    t.match(await c.run('check', 1), /LMQ4061.*user shop: .*full/)
    otherBytes = 0
    await c.until(() => usersOf(b) === 'shop')
  })
)

for (const autoCreateSubscriptionGroup of ['true', 'false'])
  t.test(
    `a deletion elsewhere discards no keyed messages (automatic: ${autoCreateSubscriptionGroup})`,
    withGroups({ autoCreateSubscriptionGroup }, async (t, c) => {
      const [a, b] = await Promise.all([c.start('a'), c.start('b')])
      await c.run(`updateTopic -b ${b.address} -t T -a +order.by=KEY`)
      await c.run('updateSubGroup -c C -g G')
      await c.run('sendMessage -t T -p first -k key')
      const pop = requestOf(RequestCode.POP_MESSAGE, {
        consumerGroup: 'G',
        topic: 'T',
        queueId: -1,
        maxMsgNums: 1,
        invisibleTime: 600_000,
        pollTime: 0,
        bornTime: Math.round(b.platform.clock.wallMs()),
        initMode: 0,
        order: true
      })
      t.equal((await a.client.invoke(b.address, pop, 3_000)).code, 0)
      await c.run(`deleteSubGroup -b ${a.address} -g G`)
      await c.pause(COMPARED_MS)
      t.equal(b.store.tables.keyed.find('T', 'G')?.keys.size, 1)
      if (autoCreateSubscriptionGroup === 'false')
        t.match(await c.run('check', 1), /consumerGroup G: it has unfinished messages/)
      await c.run('deleteSubGroup -c C -g G')
      t.equal(b.groups.find('G'), undefined)
    })
  )

t.test(
  'a restored group admits no deleted user while another is slow, and can be trusted if none runs',
  withGroups(SECURED, async (t, c) => {
    const [a, { address }] = await Promise.all([c.start('a'), c.start('b')])
    const restore = async () => {
      const { disk } = c.machine('b').process!.platform
      await recordRestore(disk, '/store', { restoredIndex: 0, restoredMembers: 1 })
      await c.kill('b')
    }
    await c.run('createUser -c C -u former -p first -t Super')
    await restore()
    await c.run(`deleteUser -b ${a.address} -u former`, 1)
    c.cluster.scheduler.stall(c.machine('a').process!, 8_000)
    const { client } = await c.start('b')
    const account = { accessKey: 'former', secretKey: 'first' }
    const ask = () =>
      client.invoke(address, signed(requestOf(RequestCode.GET_ALL_TOPIC_CONFIG), account), 20_000)
    t.strictSame([(await ask()).code, (await ask()).code], [14, 16])
    await Promise.all([restore(), c.kill('a')])
    await c.start('b', { trustRestoredUsers: 'true' })
    await c.run(`listUser -b ${address}`)
  })
)

t.test(
  'the groups of a restored cluster serve when all are back, with the users of the newest backup',
  withGroups(SECURED, async (t, c) => {
    const [, , last] = await Promise.all([c.start('a'), c.start('b'), c.start('c')])
    await c.run('createUser -c C -u former -p first -t Super')
    for (const name of 'abc') {
      if (name === 'c')
        await last.clusterMetadata.record(last.term, 'user', 'former', () => null, CLUSTER)
      const { disk } = c.machine(name).process!.platform
      await recordRestore(disk, '/store', { restoredIndex: 0, restoredMembers: 1 })
      await c.kill(name)
    }
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    const account = { accessKey: 'former', secretKey: 'first' }
    const ask = () =>
      b.client.invoke(
        a.address,
        signed(requestOf(RequestCode.GET_ALL_TOPIC_CONFIG), account),
        20_000
      )
    t.match(await ask(), { code: 14, remark: /trustRestoredUsers/ })
    t.match(await handleProbe(a, '/ready'), { status: 503, body: /trustRestoredUsers/ })
    await c.start('c')
    t.equal((await ask()).code, 16)
    await c.run('check')
  })
)

t.test(
  'a provisional store admits members only when it reaches the users of another group',
  withGroups(SECURED, async (t, c) => {
    await Promise.all([c.start('a'), c.start('b')])
    const { disk } = c.machine('b').process!.platform
    await recordRestore(disk, '/store', { restoredIndex: 1, restoredMembers: 3 })
    await Promise.all([c.kill('a'), c.kill('b')])
    const b = await c.start('b')
    const join = ({ client }: Broker) =>
      client.invoke(b.address, request(RequestCode.RAFT_CHANGE_MEMBER, {}), 20_000)
    t.equal((await join(b)).code, 14)
    const a = await c.start('a')
    await c.run(`createUser -b ${a.address} -u shop -p first`)
    t.equal((await join(a)).code, 16, 'it is checked, and lacks a signature')
  })
)

const alternatives: Record<string, string>[] = [
  { innerClientAuthenticationCredentials: '' },
  { raftSecret: 'shared by all groups' }
]
for (const settings of alternatives)
  t.test(
    `groups exchange without a common inner account: ${JSON.stringify(settings)}`,
    withGroups(SECURED, async (t, c) => {
      await c.start('a', settings)
      await c.run('createUser -c C -u shop -p first')
      const b = await c.start('b', { ...inner('other'), ...settings })
      t.equal(usersOf(b), 'shop')
      await c.run(`updateUser -c C -u ${ADMIN} -p changed`)
      t.match(await syncMetadata(b.term), { groups: [{ problem: /^$/ }] })
    })
  )

t.test(
  'a published sample password is no secret between groups on different machines',
  withGroups(SECURED, async (t, c) => {
    const sample = inner(SAMPLE_SECRET_KEYS[0]!)
    const a = await c.start('a', sample)
    await c.run('createUser -c C -u shop -p first')
    const b = await c.start('b', sample)
    await c.run(`createUser -b ${b.address} -u other -p first`)
    await c.pause(COMPARED_MS)
    t.strictSame([a, b].map(usersOf), ['shop', 'other'])
    t.match(await c.run('check -c C', 2), /LMQ4060.*not a published sample/)
  })
)

t.test(
  "the brokers' revoked password injects no user, although it is still in the file",
  withGroups(SECURED, async (t, c) => {
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    await a.auth.putUser('inner', () => ({
      username: 'inner',
      password: 'rotated',
      userType: 'Super'
    }))
    t.match(await syncMetadata(a.term), { groups: [{ problem: /no shared secret/ }] })
    t.match(await c.run('check'), /^OK/, 'the rotation may be about to reach the other group')
    await c.run(`createUser -b ${b.address} -u evil -p first`)
    await c.pause(COMPARED_MS)
    t.equal(usersOf(a), '')
    t.match(await c.run('check', 1), /LMQ4061/)
  })
)

t.test(
  'a test copy at the address of a missing group exchanges nothing with the cluster',
  withGroups({}, async (t, c) => {
    const [a] = await Promise.all([c.start('a'), c.start('b')])
    await c.kill('b')
    await c.pause(COMPARED_MS)
    const copy = await c.start('b', { namesrvAddr: '' })
    await c.run(`createUser -b ${a.address} -u shop -p first`)
    await c.run(`createUser -b ${copy.address} -u trial -p first`)
    await c.pause(COMPARED_MS)
    t.strictSame([a, copy].map(usersOf), ['shop', 'trial'])
  })
)

t.test(
  'a forbidden topic stays forbidden at a new group, until no group has it',
  withGroups({}, async (t, c) => {
    const a = await c.start('a')
    await c.run('updateTopic -c C -t T')
    await setBan(a, a.term, { group: 'G', topic: 'T' }, true)
    const b = await c.start('b')
    await c.run('spreadTopics -b b')
    const deletion = requestOf(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' })
    await b.client.invoke(a.address, deletion, 3_000)
    t.ok(b.forbidden.isForbidden('G', 'T'))
    await c.run('deleteTopic -c C -t T')
    t.notOk([a, b].some(({ forbidden }) => forbidden.isForbidden('G', 'T')))
  })
)

// The import takes real time.
await loadYaml()

t.test(
  'accounts of 4.x are shared like users',
  withGroups({ aclEnable: 'true' }, async (t, c) => {
    const entry = (name: string) => `  - {accessKey: ${name}, secretKey: ${name}, admin: true}\n`
    const file = `accounts:\n${entry(ADMIN)}${entry('departed')}`
    await c.start('a', {}, file)
    await c.run('deleteAclConfig -c C -a departed')
    await c.run('updateAclConfig -c C -a newcomer -s newcomer -t T=PUB')
    await c.run('updateGlobalWhiteAddr -c C -g 192.0.2.1')
    const { access } = await c.start('b', {}, file)
    t.strictSame([access!.names(), access!.whiteTexts()], [[ADMIN, 'newcomer'], ['192.0.2.1']])
    await c.pause(COMPARED_MS)
    await c.run('check')
    await c.run('deleteAclConfig -c C -a newcomer')
    await c.run('deleteAclConfig -c C -a unknown', 1)
  })
)

t.test(
  'spreadTopics waits for a new group that is still fetching the metadata',
  withGroups({}, async (t, c) => {
    const a = await c.start('a')
    await c.run('updateTopic -c C -t T')
    const exchange = a.term.get(MetadataExchange)
    const respond = exchange.respond.bind(exchange)
    exchange.respond = request => c.pause(2_500).then(() => respond(request))
    const b = await c.start('b')
    t.equal(b.clusterMetadata.isJoining, true)
    await c.run('spreadTopics -b b')
    t.ok(b.topics.find('T'))
  })
)
