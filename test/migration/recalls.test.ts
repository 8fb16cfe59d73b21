import t from 'tap'
import { recallHandle } from '../../src/broker/index.ts'
import { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { propertiesText, RequestCode, ResponseCode, response } from '../../src/protocol/index.ts'
import { platform, TestClient } from '../broker/helpers.ts'
import { attempt, copyOf } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const HOUR_MS = 3_600_000

t.test('a rollback recalls the timer messages that were recalled since the cutover', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('timerWheelEnable', 'true')
  const slotMs = Math.round(platform.clock.wallMs()) + HOUR_MS
  const topic = 'Popped'
  for (const UNIQ_KEY of ['KEPT', 'RECALLED']) {
    const own = { UNIQ_KEY, REAL_TOPIC: topic, REAL_QID: '0', TIMER_OUT_MS: String(slotMs) }
    master.add('rmq_sys_wheel_timer', 0, Buffer.of(1), propertiesText(Object.entries(own)))
  }
  const recalled: string[] = []
  master.handle(RequestCode.RECALL_MESSAGE, ({ extFields }) => {
    recalled.push(String(Buffer.from(extFields!['recallHandle']!, 'base64url')))
    return response(ResponseCode.NO_PERMISSION)
  })
  const broker = await copyOf(t, master.address, { recallMessageEnable: 'true' })
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  const handle = { topic, brokerName: 'broker-a', dueMs: slotMs + 1, uniqueKey: 'RECALLED' }
  const { remoting } = new TestClient(t, broker.address)
  const remote = new RemoteBroker(broker.address, remoting, null)
  await remote.request(RequestCode.RECALL_MESSAGE, { topic, recallHandle: recallHandle(handle) })

  const { text } = await attempt('migrate', 'rollback', '-b', broker.address)
  t.strictSame(
    recalled.filter(each => /KEPT|RECALLED/.test(each)),
    [`v1 Popped broker-a-replaced ${slotMs + 1} RECALLED`]
  )
  t.match(text, /did not recall these timer messages.+RECALLED/)
})
