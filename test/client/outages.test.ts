// tier: default
import t from 'tap'
import { Outages } from '../../src/client/cluster/outages.ts'
import { ClientError, rejectionError } from '../../src/client/errors.ts'
import { connect } from '../../src/client/index.ts'
import { ResponseCode } from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { startCluster, until } from './cluster.ts'

const LOST = new ClientError('CONNECTION', 'the connection broke')

function watched() {
  const clock = new FakeClock()
  const logger = new RecordingLogger()
  return { clock, outages: new Outages(clock, logger), warnings: () => logger.messages('warn') }
}

t.test('an outage is reported after ten seconds, and once a minute for all queues', async t => {
  const { clock, outages, warnings } = watched()
  for (let second = 0; second < 135; second++) {
    for (const queue of [0, 1, 2, 3]) outages.failed(queue, `second ${second}`, LOST)
    clock.advance(1_000)
  }
  t.strictSame(warnings(), ['second 10', 'second 70', 'second 130'])
})

t.test('short outages do not add up', async t => {
  const { clock, outages, warnings } = watched()
  outages.failed('pull', 'failed', LOST)
  outages.failed('heartbeat', 'failed', LOST)
  outages.ended('pull')
  clock.advance(30_000)
  outages.failed('pull', 'failed', LOST)
  clock.advance(100_000)
  outages.failed('heartbeat', 'failed', LOST)
  t.strictSame(warnings(), [])
})

t.test(
  'a failure that waiting does not cure is reported at once, also during an outage',
  async t => {
    const { outages, warnings } = watched()
    outages.failed('pull', 'lost', LOST)
    for (const text of ['forbidden', 'forbidden again'])
      outages.failed('pull', text, rejectionError('b:1', ResponseCode.NO_PERMISSION, 'no'))
    t.strictSame(warnings(), ['forbidden'])
  }
)

t.test('a consumer whose broker stays down calls onError once', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  await cluster.topic('Gone', 4)
  let nowMs = 0
  let stepMs = 0
  const monotonicMs = (): number => {
    nowMs += stepMs
    return nowMs
  }
  const logger = new RecordingLogger()
  const errors: string[] = []
  await using mq = await connect(cluster.nameServer, {
    platform: { ...platform, clock: { ...platform.clock, monotonicMs } },
    logger,
    onError: ({ message }) => errors.push(message)
  })
  const failures = (): number =>
    logger.messages('debug').filter(line => /cannot be received/.test(line)).length
  const consumer = await mq.consume('Gone', { group: 'left' }, () => {})
  await consumer.commit()
  await cluster.kill(broker)
  await until(() => failures() >= 2)
  t.strictSame(errors, [])
  // A change of the route begins the wait anew.
  await until(() => {
    if (errors.length === 0) nowMs += 500
    return errors.length > 0
  })
  const before = failures()
  await until(() => failures() >= before + 2)
  t.strictSame(errors.slice(1), [])
  // The retry queue may have appeared after the commit. `close` retries its own commit until a
  // timeout.
  stepMs = 1_000
})
