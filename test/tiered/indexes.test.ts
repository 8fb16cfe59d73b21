// tier: default
import t from 'tap'
import { findMarker, markerRecord } from '../../src/broker/produce/jobs/markers.ts'
import { compareText } from '../../src/protocol/index.ts'
import type { Store } from '../../src/store/index.ts'
import { message, messagesOf, pull, send } from '../store/helpers.ts'
import { byKey, onCluster, type Scene, SEGMENT_BYTES } from './onCluster.ts'

const MESSAGES = 600
const QUEUES = 3

/** Sends messages of about 400 bytes to several queues, and moves them to the bucket. */
async function fill(scene: Scene): Promise<void> {
  for (let from = 0; from < MESSAGES; from += 50) {
    const sends = Array.from({ length: 50 }, (_, at) => {
      const i = from + at
      const properties = { UNIQ_KEY: `id${i}`.padEnd(32, '-'), TAGS: `tag${i % 2}`, KEYS: `k${i}` }
      return send(scene.store, message('T', i % QUEUES, `${i}`.padEnd(256 + (i % 7)), properties))
    })
    await Promise.all(sends)
  }
  await scene.offload()
}

/** Returns the units of all queues. */
function unitsOf({ lookups }: Store): Promise<unknown[]> {
  return Promise.all(
    Array.from({ length: MESSAGES }, (_, i) =>
      lookups.unit('T', i % QUEUES, Math.floor(i / QUEUES))
    )
  )
}

const downloaded = (store: Store): number => store.tiered.status!.requests.get('GET')!.bytes

const indexNames = ({ bucket }: Scene): string[] =>
  [...bucket.objects.keys()].filter(name => name.includes('/index/')).sort(compareText)

t.test('a new member finds the marker records of tiered storage', t =>
  onCluster(t, {}, async scene => {
    const machine = await scene.replace(async () => {
      await send(scene.store, markerRecord('step', scene.leader.storeHost))
      await fill(scene)
    })
    const store = await scene.indexed(machine)
    t.equal(await findMarker(store, 'step'), null, 'it has left the disk')
    t.ok(await findMarker(store, 'step', 0, true))
  })
)

t.test('a new member downloads only the indexes (R-H13)', t =>
  onCluster(t, {}, async scene => {
    const store = await scene.indexed(await scene.replace(() => fill(scene)))
    const share = downloaded(store) / store.runtime().logStartPosition
    t.ok(share > 0 && share < 0.05, `${share} of the tiered log`)
    t.strictSame(await unitsOf(store), await unitsOf(scene.store))
    t.equal((await byKey(store, 'T', 'k17')).messages.length, 1)
    t.equal((await byKey(store, 'T', 'id17'.padEnd(32, '-'))).messages.length, 1)
    t.equal(String(messagesOf(await pull(store, { offset: 5 }))[0]!.body).trim(), '15')
  })
)

t.test('the log is read where an index is missing, damaged or misplaced', t =>
  onCluster(t, {}, async scene => {
    const { objects } = scene.bucket
    const joined = await scene.replace(async () => {
      await fill(scene)
      const [missing, damaged, misplaced] = indexNames(scene) as [string, string, string]
      objects.set(misplaced, objects.get(missing)!)
      objects.delete(missing)
      objects.set(damaged, Buffer.from(objects.get(damaged)!).fill(0, 100, 104))
    })
    const store = await scene.indexed(joined)
    t.equal(Math.round(downloaded(store) / SEGMENT_BYTES), 3)
    t.strictSame(await unitsOf(store), await unitsOf(scene.store))
    t.equal((await byKey(store, 'T', 'k17')).messages.length, 1)
  })
)

t.test('indexes expire with their segments', t =>
  onCluster(t, { reservedMs: 5_000, pointMs: 2_000 }, async scene => {
    await fill(scene)
    const [first] = indexNames(scene)
    t.ok(first)
    await scene.until('it is removed', async () => {
      await scene.send('T', 1)
      await scene.store.cleanExpired()
      await scene.cluster.scheduler.delay(2_000)
      return !scene.bucket.objects.has(first!)
    })
  })
)
