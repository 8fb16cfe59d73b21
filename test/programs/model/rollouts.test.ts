// tier: thorough (a long run); needs: own-process
/** Members of one group with different filters, on simulated time. */

import t from 'tap'
import { consumptionOf } from '../../../src/broker/features/consuming/consumption/index.ts'
import { PushConsumer } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import {
  compareText,
  decodeStoredMessages,
  HeartbeatData,
  LanguageCode,
  RequestCode,
  request,
  SubscriptionData,
  UNSELECTED
} from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { messagesOf } from '../../broker/popClient.ts'
import { ADVANCE_MS } from '../sim/availability/checker.ts'
import { NAME_SERVER } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { run, type Step } from './run.ts'
import {
  deadLettersOf,
  EMPTY,
  expect,
  fail,
  hang,
  scripted,
  violationOf,
  workerOf
} from './scripted.ts'

/** Returns a member of G that reads T with the requests of RocketMQ's Java client. */
function memberOf({ cluster }: Environment, exp: string, clientID = exp) {
  const client = new RemotingClient({ ...cluster.platform, logger: silentLogger })
  const expType = exp.includes('=') ? 'SQL92' : 'TAG'
  const queue = { consumerGroup: 'G', topic: 'T', queueId: 0 }
  const invoke = async (code: number, fields: object, body?: Buffer, address?: string) => {
    const texts = Object.fromEntries(Object.entries(fields).map(([key, v]) => [key, String(v)]))
    const command = { ...request(code, texts, body ?? null), language: LanguageCode.JAVA }
    return await client.invoke(address ?? (await cluster.leader()).address, command, 30_000)
  }
  return {
    heartbeat(subVersion = 1, address?: string) {
      const subscription = { topic: 'T', subString: exp, subVersion, expressionType: expType }
      const consumer = {
        groupName: 'G',
        consumeType: 'CONSUME_PASSIVELY' as const,
        messageModel: 'CLUSTERING' as const,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' as const,
        unitMode: false,
        subscriptionDataSet: [SubscriptionData.of(subscription)]
      }
      const body = HeartbeatData.encode(HeartbeatData.of({ clientID, consumerDataSet: [consumer] }))
      return invoke(RequestCode.HEART_BEAT, {}, body, address)
    },
    leave: () => invoke(RequestCode.UNREGISTER_CLIENT, { clientID, consumerGroup: 'G' }),
    reportSkip: () => invoke(RequestCode.REPORT_SKIPPED_MESSAGES, { ...queue, timestamp: 1 }),
    /** Pops. Resolves to the tags, with a `+` for each earlier attempt. */
    async pop(order = false, acknowledges = true): Promise<string[]> {
      const sizes = { maxMsgNums: 32, invisibleTime: 5_000, pollTime: 300, initMode: 0 }
      const fields = { ...queue, ...sizes, queueId: -1, exp, expType, order }
      const response = await invoke(RequestCode.POP_MESSAGE, fields)
      const popped = response.body === null ? [] : messagesOf(response, 'T', 'G')
      for (const { realTopic: topic, offset, handle: extraInfo } of acknowledges ? popped : [])
        await invoke(RequestCode.ACK_MESSAGE, { ...queue, topic, offset, extraInfo })
      return popped.map(
        ({ message, orderCount }) =>
          message.properties.get('TAGS')! + '+'.repeat(message.reconsumeTimes + orderCount)
      )
    },
    /** Pulls from an offset, and waits like a push consumer. Resolves to the tags and the next one. */
    async pullFrom(queueOffset: number, address?: string): Promise<string> {
      const wait = { queueOffset, maxMsgNums: 32, sysFlag: 2, suspendTimeoutMillis: 15_000 }
      const fields = { ...queue, ...wait, subVersion: 1, expressionType: expType }
      const { body, extFields } = await invoke(RequestCode.PULL_MESSAGE, fields, undefined, address)
      const messages = body ? decodeStoredMessages(body) : []
      const tags = messages.map(each => each.properties.get('TAGS')!)
      return [...tags, extFields?.['nextBeginOffset']].join(' ')
    },
    async pull(address?: string): Promise<string[]> {
      const offsets = { queueOffset: 0, commitOffset: 0, maxMsgNums: 32, suspendTimeoutMillis: 0 }
      const fields = { ...queue, ...offsets, sysFlag: 0, subVersion: 1, expressionType: expType }
      const { body } = await invoke(RequestCode.PULL_MESSAGE, fields, undefined, address)
      return (body ? decodeStoredMessages(body) : []).map(each => each.properties.get('TAGS')!)
    }
  }
}

async function send({ mq }: Environment, tags: string): Promise<void> {
  for (const tag of tags.split(' ')) await mq.send('T', tag, { tag })
}

const findings = (environment: Environment) => environment.mqadmin('check').catch(String)

t.test('a rollout loses nothing, for each kind of topic and change', async t => {
  const steps = (['ordinary', 'priority', 'byKey'] as const).flatMap((kind, i) =>
    (['grows', 'shrinks', 'disjoint'] as const).map((change, j): Step => {
      const faults = { backoffMs: j === 0 ? 5_100 : 100, restarts: j === 1, isRolledBack: j === 0 }
      return ['rollout', { kind, change, isSql: i === j, ...faults }]
    })
  )
  t.equal((await run({ ...EMPTY, steps })).violation, null)
})

// The tags Aa and BB have the same hash.
for (const exp of ['Aa', "TAGS = 'Aa'"])
  scripted(`a pop of ${exp} passes on the message of a busy member`, async environment => {
    await environment.updateTopic('T', 1)
    const [first, second] = [memberOf(environment, exp), memberOf(environment, 'BB')]
    await second.heartbeat()
    await send(environment, 'BB Aa c BB Aa')
    expect(await first.pop(), 'Aa,Aa')
    expect(await first.pop(), '')
    expect(await second.pop(), 'BB,BB')
  })

scripted('an ordered pop waits for another member, until that has left', async environment => {
  await environment.updateTopic('T', 1)
  const [a, b] = [memberOf(environment, 'a'), memberOf(environment, 'b')]
  await b.heartbeat()
  await send(environment, 'a c b a b a')
  const popped: string[][] = []
  for (const member of [a, a, b, b, a, a]) popped.push(await member.pop(true))
  expect(popped, 'a,,b,,a,')
  await b.leave()
  expect(await a.pop(true), 'a')
})

scripted('a new leader waits for members that it has not heard, for a time', async environment => {
  await environment.updateTopic('T', 1)
  const [a, b] = [memberOf(environment, 'a'), memberOf(environment, 'b')]
  await Promise.all([b.pop(true), memberOf(environment, 'c').pop(true)])
  await send(environment, 'b c a')
  await environment.cluster.restartLeader('kill')
  expect(await a.pop(true), '')
  expect(await b.pop(true), 'b')
  expect(await a.pop(true), '')
  await environment.pause(68_000)
  expect(await a.pop(true), 'a')
})

scripted(
  'members with one filter never wait for each other after a failover',
  async environment => {
    await environment.updateTopic('T', 1)
    const [former, idle, a] = ['c', 'b||a', 'a || b'].map(exp => memberOf(environment, exp))
    for (const member of [former!, idle!, a!]) await member.heartbeat().then(() => member.pop(true))
    await former!.leave()
    await send(environment, 'c a c b')
    await environment.cluster.restartLeader('kill')
    expect(await a!.pop(true), 'a,b')
  }
)

scripted('members with one filter pop although no memory is left', async environment => {
  await environment.updateTopic('T', 1)
  const { limits } = await environment.cluster.leader()
  limits.all.find(({ name }) => name === 'filters of members that pop')!.admits = () => false
  await memberOf(environment, 'a', 'idle').heartbeat()
  await send(environment, 'c a')
  expect(await memberOf(environment, 'a').pop(true), 'a')
})

scripted('short-lived members do not rewrite the record of their filter', async environment => {
  await environment.updateTopic('T', 1)
  const { tables } = (await environment.cluster.leader()).store
  const records: number[] = []
  for (const pauseMs of [100, 100, 3_000, 38_000]) {
    const member = memberOf(environment, 'a')
    await member.heartbeat()
    await member.pop()
    await member.leave()
    await environment.pause(pauseMs)
    records.push(consumptionOf(tables, 'T', 'G').filters.length)
  }
  expect(records, '0,1,1,0')
})

/** Starts a consumer of T that adds the tag and the retries of each message to `ran`. */
async function consumerOf(
  { cluster }: Environment,
  tags: string,
  orderly: boolean,
  ran: string[],
  platform = cluster.platform
) {
  const consumer = new PushConsumer({
    nameServers: NAME_SERVER,
    platform,
    logger: silentLogger,
    group: 'G',
    consumeFrom: 'first',
    orderly,
    byPriority: !orderly,
    listener: messages =>
      void ran.push(...messages.map(each => `${each.tag}${each.reconsumeTimes}`))
  })
  consumer.subscribe('T', tags)
  await consumer.start()
  return consumer
}

for (const [attribute, more] of [
  ['+order.by=KEY', { shardingKey: 'k' }],
  ['+message.type=PRIORITY', { priority: 0 }]
] as const)
  scripted(`${attribute}: narrowing the tags during a pop loses nothing`, async environment => {
    await environment.updateTopic('T', 1, '-a', attribute)
    const ran: string[] = []
    const isOrderly = 'shardingKey' in more
    const other = await consumerOf(environment, 'b', isOrderly, ran)
    other.pause()
    await environment.pause(2_000)
    // It returns an ordered message, and runs any other itself.
    const narrowing = await consumerOf(environment, 'a || b', isOrderly, isOrderly ? [] : ran)
    await environment.pause(300)
    narrowing.subscribe('T', 'a')
    await environment.mq.send('T', 'b', { tag: 'b', ...more })
    await environment.pause(300)
    other.resume()
    await environment.pause(5_000)
    expect(ran, 'b0')
  })

scripted('a pull is repeated with a filter that has changed meanwhile', async environment => {
  await environment.updateTopic('T', 1)
  const ran: string[] = []
  const consumer = await consumerOf(environment, 'a', false, ran)
  await environment.pause(300)
  consumer.subscribe('T', 'a || b')
  await send(environment, 'b a')
  await environment.pause(1_000)
  expect(ran, 'b0,a0')
})

scripted('the successor of a killed member that pulled soon advances', async environment => {
  const { cluster } = environment
  await environment.updateTopic('T', 1)
  const ran: string[] = []
  const machine = cluster.addMachine('killed', 33)
  await consumerOf(environment, 'a || b', false, [], cluster.respawn(machine))
  await environment.pause(1_000)
  machine.kill()
  await consumerOf(environment, 'a', false, ran)
  await send(environment, 'b a')
  await environment.pause(ADVANCE_MS)
  expect(ran, 'a0')
})

scripted('a pull skips nothing for a member that only reconnects', async environment => {
  await environment.updateTopic('T', 1)
  const ran: string[] = []
  await consumerOf(environment, 'b', false, ran)
  const a = memberOf(environment, 'a', 'z')
  await a.heartbeat()
  await environment.pause(1_000)
  const { consumers } = await environment.cluster.leader()
  const disconnect = () => {
    for (const { clientId, connection } of [...consumers.find('G')!.members.values()])
      if (clientId !== 'z') connection.close('a balancer has reset it')
  }
  await send(environment, 'b a')
  for (let round = 0; round < 6; round++) {
    disconnect()
    expect(await a.pullFrom(0), '0')
  }
})

scripted('a pull does not wait for a member that has left again', async environment => {
  await environment.updateTopic('T', 1)
  const [a, b] = [memberOf(environment, 'a'), memberOf(environment, 'b')]
  for (const step of [b.heartbeat, b.leave, b.heartbeat, b.leave, a.heartbeat]) await step()
  await send(environment, 'b a')
  expect(await a.pullFrom(0), 'a 2')
})

for (const type of ['NORMAL', 'PRIORITY'])
  scripted(`${type}: the jobs of a killed worker wait, and nobody spins`, async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('T', 1, '-a', `+message.type=${type}`)
    const [worker, machine] = await workerOf(environment)
    const ran: string[] = []
    // With a rate limit, a worker waits for notifications.
    const options = { group: 'G', concurrency: 1, ratePerSecond: 1_000 }
    const consume = (tag: string) =>
      mq.consume('T', { ...options, tags: [tag] }, (_, each) => void ran.push(tag + each.attempt))
    await worker.consume('T', { ...options, tags: ['b'] }, hang)
    await consume('a')
    const priority = type === 'PRIORITY' ? { priority: 0 } : {}
    for (const tag of 'bba') await mq.send('T', tag, { tag, ...priority })
    await environment.pause(500)
    expect(ran, type === 'PRIORITY' ? '' : 'a1')
    machine.kill()
    const { counters } = (await cluster.leader()).store
    const before = counters.getMissed
    await environment.pause(8_000)
    check(counters.getMissed - before < 50, `${counters.getMissed - before} empty reads`)
    await consume('b')
    await environment.pause(2_000)
    expect(ran.toSorted(compareText), 'a1,b1,b2')
    expect(counters.withheld.filter, '0')
  })

for (const orderly of [false, true])
  for (const filterOf of [
    (tags: string[]) => ({ tags }),
    (tags: string[]) => ({ sql: `TAGS IN ('${tags.join("', '")}')` })
  ]) {
    const kind = `${orderly ? 'by key' : 'jobs'}, ${Object.keys(filterOf([]))}`
    const prepare = async (environment: Environment) => {
      const { mq } = environment
      await environment.updateTopic(
        'T',
        1,
        '-a',
        orderly ? '+order.by=KEY' : '+message.type=NORMAL'
      )
      const ran: string[] = []
      const options = { group: 'G', orderly, closeTimeoutMs: 100 }
      const consume = async (tags: string, hangs = false) => {
        const handle = hangs ? hang : (tag: unknown) => void ran.push(`${tags}:${tag}`)
        const consumer = await mq.consume('T', { ...options, ...filterOf([...tags]) }, handle)
        await environment.pause(3_000)
        return consumer
      }
      /** Resolves to a function that reads the job's state. */
      const job = async (tag: string) => {
        const { messageId } = await mq.send('T', tag, { tag, ...(orderly && { shardingKey: 'k' }) })
        await environment.pause(3_000)
        return async () => (await mq.state('T', messageId))?.state
      }
      return { ran, consume, job }
    }

    for (const outcome of ['restart', 'failover', 'rollback'])
      scripted(`${kind}: no filter skips an interrupted job in a ${outcome}`, async environment => {
        const { ran, consume, job } = await prepare(environment)
        const first = await consume('ab', true)
        const state = await job('b')
        await consume('a')
        await first.close()
        if (outcome === 'failover') await environment.cluster.restartLeader('kill')
        await environment.pause(10_000)
        expect(await state(), 'waiting')
        if (outcome === 'rollback') await environment.pause(60_000)
        else await consume('ab')
        const dead = await deadLettersOf(environment, 'G')
        const expected = outcome === 'rollback' ? `dead,b: ${UNSELECTED}` : 'completed,ab:b'
        expect([await state(), ...ran, ...dead], expected)
      })

    scripted(`${kind}: a skipped job stays filtered when the filter grows`, async environment => {
      const { consume, job } = await prepare(environment)
      const narrow = await consume('a')
      const jobs = [await job('b'), await job('a')]
      const states = () => Promise.all(jobs.map(state => state()))
      await narrow.close()
      jobs.push(await job('b'))
      await consume('ab')
      expect(await states(), 'filtered,completed,completed')
      await environment.cluster.restartLeader('kill')
      await environment.pause(5_000)
      expect(await states(), 'filtered,completed,completed')
      await environment.mqadmin('resetOffsetByTime', '-g', 'G', '-t', 'T', '-s', '1')
      await environment.pause(30_000)
      expect(await states(), 'completed,completed,completed')
    })
  }

for (const order of [false, true])
  for (const returns of [true, false])
    scripted(
      `order=${order}: an unacknowledged message ${returns ? 'waits' : 'becomes a dead letter'}`,
      async environment => {
        await environment.updateTopic('T', 1)
        const [wide, narrow] = [memberOf(environment, 'a || b'), memberOf(environment, 'a')]
        await wide.heartbeat()
        await send(environment, 'a c b a')
        expect(await wide.pop(order, false), 'a,b,a')
        await wide.leave()
        await environment.pause(6_000)
        const popped = [await narrow.pop(order), await narrow.pop(order)]
        if (!returns) await environment.pause(40_000)
        const rest = await (returns ? wide : narrow).pop(order)
        await environment.pause(1_000)
        const tags = [...popped.flat(), ...rest].map(each => each[0])
        expect(tags, returns ? 'a,b,a' : 'a,a')
        expect(await deadLettersOf(environment, 'G'), returns ? '' : `b: ${UNSELECTED}`)
      }
    )

for (const [how, handle] of [
  ['failed', fail],
  ['interrupted', () => new Promise(() => {})]
] as const)
  scripted(`a lite topic's ${how} message is not dropped by other tags`, async environment => {
    const { mq } = environment
    await environment.updateTopic('T', 1, '-a', '+message.type=LITE')
    await environment.mqadmin(
      'updateSubGroup',
      '-c',
      'C',
      '-g',
      'G',
      '--attributes',
      '+lite.bind.topic=T'
    )
    const options = { group: 'G', liteTopics: ['l'], closeTimeoutMs: 100 }
    const first = await mq.consume('T', { ...options, tags: ['b'] }, handle)
    await mq.send('T', 'b', { tag: 'b', liteTopic: 'l' })
    await environment.pause(500)
    await Promise.all([first.close(), environment.pause(500)])
    await mq.consume('T', { ...options, tags: ['a'] }, () => {})
    await environment.pause(20_000)
    expect(await deadLettersOf(environment, 'G'), `b: ${UNSELECTED}`)
  })

scripted("a pull never gets another member's filter", async environment => {
  await environment.updateTopic('T', 1)
  await send(environment, 'a b')
  await memberOf(environment, 'c').heartbeat(2)
  check((await memberOf(environment, 'b').pull()).includes('b'), 'an unknown member has missed b')
  const b = memberOf(environment, "TAGS = 'b'")
  await memberOf(environment, "TAGS = 'c'").heartbeat(3)
  expect(await b.pull(), '')
  await b.heartbeat()
  expect(await b.pull(), 'b')
})

for (const exp of ['a', "TAGS = 'a'"])
  t.test(`a pull with ${exp} waits at another member's message, also at a follower`, async t => {
    const script = async (environment: Environment): Promise<void> => {
      const { cluster } = environment
      await environment.updateTopic('T', 1)
      const { address } = await cluster.leader()
      const follower = ['10.0.0.10:10911', '10.0.0.11:10911'].find(each => each !== address)
      const [a, b] = [memberOf(environment, exp), memberOf(environment, 'b')]
      for (const at of [address, follower]) await a.heartbeat(1, at)
      // The follower learns of this member from the group's record.
      await b.heartbeat()
      await send(environment, 'a c b a')
      await environment.pause(1_000)
      for (const at of [address, follower]) {
        expect(await a.pullFrom(0, at), 'a 2')
        const beganMs = cluster.platform.clock.monotonicMs()
        expect(await a.pullFrom(2, at), '2')
        const tookMs = cluster.platform.clock.monotonicMs() - beganMs
        check(tookMs >= 900 && tookMs < 2_000, `a stopped pull took ${tookMs} ms`)
      }
      expect(await b.pullFrom(2), 'b 3')
      await b.leave()
      await environment.pause(1_000)
      for (const at of [address, follower]) expect(await a.pullFrom(2, at), 'a 4')
    }
    t.equal(await violationOf(script, { members: 3 }), null)
  })

scripted('a pull waits for a member that pops, also after a restart', async environment => {
  await environment.updateTopic('T', 1)
  const [a, b] = [memberOf(environment, 'a'), memberOf(environment, 'b')]
  expect(await b.pop(), '')
  await send(environment, 'b a')
  await environment.cluster.restartLeader('kill')
  await environment.cluster.leader()
  await environment.pause(2_000)
  await a.heartbeat()
  expect(await a.pullFrom(0), '0')
  await environment.pause(70_000)
  await a.heartbeat()
  await environment.pause(40_000)
  expect(await a.pullFrom(0), 'a 2')
})

scripted("an older member's report of a skip stays until it is cleared", async environment => {
  await environment.updateTopic('T', 1)
  const member = memberOf(environment, 'a')
  await member.heartbeat()
  const isReported = async () => /LMQ4051.*G in T/.test(await findings(environment))
  expect(await isReported(), 'false')
  await member.reportSkip()
  await environment.cluster.restartLeader('kill')
  await environment.pause(2_000)
  expect(await isReported(), 'true')
  await environment.mqadmin('clearSkippedMessages', '-c', 'C', '-g', 'G')
  expect(await isReported(), 'false')
})

scripted('check names a client id that two live processes have', async environment => {
  await environment.updateTopic('T', 1)
  const connect = () => memberOf(environment, '*', 'host@shop')
  const isNamed = async () =>
    (await findings(environment)).includes('"host@shop" of G: with the client id')
  const first = connect()
  for (const sameProcess of [first, connect(), first]) await sameProcess.heartbeat(1)
  await environment.pause(10)
  // The first process may have died.
  await connect().heartbeat(2)
  expect(await isNamed(), 'false')
  await first.heartbeat(1)
  expect(await isNamed(), 'true')
})
