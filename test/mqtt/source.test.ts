// tier: default
import t from 'tap'
import { Source, type SourceHost } from '../../src/mqtt/delivery/source.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** A new subscriber waits for a source at offset 0, whose queue ends at 100. */
async function behind() {
  const clock = new FakeClock()
  const backend = {
    platform: { clock },
    actingFor: () => backend,
    replica: async () => 'broker',
    caller: { request: async () => ({ header: { offset: 100 } }) }
  }
  const queue = { topic: 'T', brokerName: 'b', queueId: 0 }
  const sender = { merge: { moved() {} } }
  const source = new Source(queue, 0, { backend } as unknown as SourceHost<never>, sender as never)
  let waits = true
  void source.caughtUp().then(() => {
    waits = false
  })
  await turn()
  const waitsAfter = async (ms: number): Promise<boolean> => {
    for (let at = 0; at < ms; at += 100) {
      clock.advance(100)
      await turn()
    }
    return waits
  }
  return { clock, source, waitsAfter }
}

t.test('a new subscriber waits two seconds for a stalled source', async t => {
  const { clock, waitsAfter } = await behind()
  clock.stall(60_000)
  t.equal(await waitsAfter(1_500), true, 'a stall of the gateway does not count')
  t.equal(await waitsAfter(600), false)
})

t.test('a new subscriber waits six seconds for a source that moves', async t => {
  const { source, waitsAfter } = await behind()
  for (const position of [1, 2, 3]) {
    t.equal(await waitsAfter(1_800), true)
    source.position = position
  }
  t.equal(await waitsAfter(700), false)
})

t.test('a stored offset is validated in bounded time while its group is down', async t => {
  const { clock, source } = await behind()
  source.position = 5_000_000
  const reads = t.capture(source, 'readOld', async () => {
    clock.advance(1_000)
    return null
  })
  for (const offset of [7, 5_000_007]) t.equal(await source.validateOffset(offset), offset)
  t.equal(reads().length, 2, 'a lagging or nearby reader does not wait')
  t.equal(await source.validateOffset(50_000_000), 0, 'one that may be of another branch repeats')
})
