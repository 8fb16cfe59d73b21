// tier: default
process.env['TZ'] = 'UTC'

import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import {
  BrokerLiteInfo,
  LiteClientInfo,
  LiteGroupInfo,
  LiteTopicInfo,
  ParentTopicInfo,
  RequestCode,
  response
} from '../../src/protocol/index.ts'
import { RecordedServer } from './recordedServer.ts'

const PARENT = 'cap_topic'
const POSITION = { parentTopic: PARENT, group: 'G' }
const STORED_MS = Date.UTC(2026, 11, 22, 10, 34, 24, 148)
const LAG = { liteTopic: 'a', lagCount: 2, earliestUnconsumedTimestamp: STORED_MS }

t.test('commands for lite topics print what those of RocketMQ 5.5.0 do', async t => {
  const server = new RecordedServer()
  await server.start()
  t.teardown(() => server.stop())
  server.play(RequestCode.GET_ROUTEINFO_BY_TOPIC, 9)
  const respond = (code: number, body: Buffer | null): void =>
    server.on(code, () => response(0, null, null, body))
  const run = async (...words: string[]): Promise<string[]> => {
    let out = ''
    const stdout = (text: string): void => {
      out += text
    }
    const io = { stdout, stderr: stdout, env: {}, platform: server.platform }
    await runMqadmin([...words, '-n', '127.0.0.1:9876'], io)
    return out.split('\n').map(line => line.trimEnd())
  }

  respond(
    RequestCode.GET_BROKER_LITE_INFO,
    BrokerLiteInfo.encode(
      BrokerLiteInfo.of({
        storeType: 'default',
        maxLmqNum: 20_000,
        currentLmqNum: 8,
        orderInfoCount: 11,
        topicMeta: new Map([[PARENT, 15]]),
        groupMeta: new Map([[PARENT, ['G']]])
      })
    )
  )
  t.strictSame(await run('getBrokerLiteInfo', '-b', '192.0.2.2:39011', '-d'), [
    '#Broker                        #Store Type       #Max LMQ   #Current LMQ   #SubscriptionCount   #OrderInfoCount   #CQTableSize    #OffsetTableSize   #eventMapSize',
    '192.0.2.2:39011                default           20000      8              0                    11                0               0                  0',
    `Topic Meta: {"${PARENT}":15}`,
    `Group Meta: {"${PARENT}":["G"]}`,
    '',
    ''
  ])

  const parent = { topic: PARENT, ttl: 15, groups: ['G', 'H'], lmqNum: 8, liteTopicCount: 7 }
  respond(RequestCode.GET_PARENT_TOPIC_INFO, ParentTopicInfo.encode(ParentTopicInfo.of(parent)))
  t.match((await run('getParentTopicInfo', '-p', PARENT)).slice(0, 3), [
    `Parent Topic Info: [${PARENT}]`,
    '#Broker Name                                       #TTL     #Lite Count    #LMQ NUM       #GROUPS',
    / {2}15 {7}7 {14}8 {14}\[G, H]$/
  ])

  const topic = LiteTopicInfo.of({
    parentTopic: PARENT,
    liteTopic: 'a',
    subscriber: [{ clientId: 'c', group: 'G' }],
    topicOffset: { minOffset: 0, maxOffset: 8, lastUpdateTimestamp: STORED_MS },
    shardingToBroker: true
  })
  respond(RequestCode.GET_LITE_TOPIC_INFO, LiteTopicInfo.encode(topic))
  t.match((await run('getLiteTopicInfo', '-p', PARENT, '-l', 'a', '-s')).slice(0, 4), [
    `Lite Topic Info: [${PARENT}] [a] [%LMQ%$${PARENT}$a]`,
    '#Broker Name                                       #MinOffset     #MaxOffset     #LastUpdate                    #Sharding    #SubClientCount',
    / {2}0 {14}8 {14}2026-12-22 10:34:24,148 {8}true {9}1$/,
    '[c@G]'
  ])

  const client = LiteClientInfo.of({ ...POSITION, clientId: 'c', liteTopicCount: -1 })
  respond(RequestCode.GET_LITE_CLIENT_INFO, LiteClientInfo.encode(client))
  t.match((await run('getLiteClientInfo', '-p', PARENT, '-g', 'G', '-c', 'c', '-s')).slice(0, 4), [
    `Lite Client Info: [${PARENT}] [G] [c]`,
    '#Broker                        #LiteTopicCount      #LastAccessTime                #LastConsumeTime',
    / N\/A {18}N\/A {28}N\/A$/,
    'Lite Topics: []'
  ])

  const lags = { lagCountTopK: [LAG], lagTimestampTopK: [LAG] }
  const group = LiteGroupInfo.of({ ...POSITION, ...lags, totalLagCount: 2 })
  respond(RequestCode.GET_LITE_GROUP_INFO, LiteGroupInfo.encode(group))
  const lines = await run('getLiteGroupInfo', '-p', PARENT, '-g', 'G')
  t.strictSame(lines.slice(0, 2), [`Lite Group Info: [G] [${PARENT}]`, 'Total Lag Count: 2'])
  t.strictSame(lines.slice(4, 7), [
    '------TopK by lag count-----',
    'NO     Lite Topic                               Lag Count    UnconsumedTimestamp',
    '1      a                                        2            2026-12-22 10:34:24,148'
  ])

  respond(RequestCode.TRIGGER_LITE_DISPATCH, null)
  const dispatched = await run('triggerLiteDispatch', '-p', PARENT, '-g', 'G')
  t.match(dispatched[2], / dispatched$/)
  respond(RequestCode.SWITCH_TIMER_ENGINE, null)
  t.strictSame(await run('switchTimerEngine', '-b', '192.0.2.2:39011', '-e', 'F'), [
    'switchTimerEngine to FILE_TIME_WHEEL success, 192.0.2.2:39011',
    ''
  ])
})
