// tier: thorough (an hour of simulated time)
import t from 'tap'
import { Admin, Producer } from '../../src/client/index.ts'
import { CLUSTER } from '../programs/sim/cluster.ts'
import { names, onCluster, readAll, SEGMENT_BYTES } from './onCluster.ts'

const HOUR_MS = 3_600_000
const KILLS = 6
const PAUSE_MS = 4_000
const DOWN_MS = 30_000
const BODY_BYTES = 1_000
/** The usual heartbeats would take most of this test's time. */
const TIMINGS = { tickMs: 500, heartbeatMs: 1_000, electionTimeoutMs: 4_000 }

t.test('an hour of 503 with killed leaders fails no send and loses no message', t =>
  onCluster(
    t,
    {},
    async fixture => {
      const { cluster, bucket } = fixture
      const { scheduler, nameServerAddresses: nameServers } = cluster
      const options = { nameServers, platform: cluster.spawnClient(0).platform }
      const admin = new Admin(options)
      await scheduler.delay(PAUSE_MS)
      await admin.createTopic(CLUSTER, 'T', { queues: 1 })
      await admin.close()
      const producer = new Producer({ ...options, producerGroup: 'P' })
      await producer.start()
      let sent = 0
      // A send that fails ends the test.
      const send = (): Promise<unknown> =>
        producer.send({ topic: 'T', body: `T${sent++}`.padEnd(BODY_BYTES) })
      const sendFor = async (ms: number): Promise<void> => {
        for (const endMs = scheduler.nowMs + ms; scheduler.nowMs < endMs; ) {
          await send()
          await scheduler.delay(PAUSE_MS)
        }
      }
      while (fixture.store.runtime().logEndPosition < 1.5 * SEGMENT_BYTES) await send()
      await fixture.offload()

      bucket.faults.add('busy')
      const start = fixture.store.runtime().logStartPosition
      const requests = bucket.requests.length
      for (let kill = 0; kill < KILLS; kill++) {
        const leader = cluster.leader()!
        // It dies during a send.
        scheduler.after(0.5, null, 'sim', () => cluster.kill(leader))
        await sendFor(DOWN_MS)
        cluster.start(leader)
        await sendFor(HOUR_MS / KILLS - DOWN_MS)
        t.equal(await fixture.store.cleanExpired(), false, 'segments wait for the bucket')
      }
      t.equal(fixture.store.runtime().logStartPosition, start)
      t.match(await fixture.conditions(), { tieredUploadLag: /503/ })
      t.ok(bucket.requests.length - requests < HOUR_MS / 1000, 'less than a request a second')
      await producer.close()

      bucket.faults.clear()
      await fixture.offload()
      t.ok(fixture.store.runtime().logStartPosition > start + 10 * SEGMENT_BYTES)
      t.equal(fixture.store.losses.of('gap'), null)
      for (const machine of cluster.brokers) {
        // A send that is repeated after a kill may be stored twice.
        const read = new Set(await readAll(fixture.storeOf(machine), 'T'))
        t.strictSame([...read], names('T', 0, sent))
      }
      t.comment(`${sent} sends, ${bucket.requests.length - requests} requests`)
    },
    TIMINGS
  )
)
