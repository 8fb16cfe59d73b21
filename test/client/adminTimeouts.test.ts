// tier: thorough (waits for timeouts in real time)
import t from 'tap'
import { Admin } from '../../src/client/index.ts'
import { pause } from '../../src/platform/index.ts'
import { RequestCode, response } from '../../src/protocol/index.ts'
import { platform, until } from '../broker/helpers.ts'
import { thorough } from '../helpers/needs.ts'
import { ScriptedBroker } from './scriptedCluster.ts'

t.test('a change waits for a slow commit, while a query times out', thorough(), async t => {
  const broker = new ScriptedBroker(t)
  const responders: (() => void)[] = []
  for (const code of [RequestCode.DELETE_TOPIC_IN_BROKER, RequestCode.GET_BROKER_CONFIG])
    broker.server.handle(code, (request, connection) => {
      responders.push(() => connection.respond(request, response(0)))
      return null
    })
  await broker.server.start()
  const admin = new Admin({ nameServers: broker.address, platform })
  t.teardown(() => admin.close())
  const change = admin.topics.delete(broker.address, 'T')
  const query = admin.brokers.config(broker.address)
  await until(() => responders.length === 2)
  // A connection on which nothing arrives would be closed by the timeout.
  await pause(platform.clock, 300)
  await admin.brokers.cleanExpiredConsumeQueues(broker.address)
  await t.rejects(query, { code: 'TIMEOUT' })
  for (const respond of responders) respond()
  await t.resolves(change)
})
