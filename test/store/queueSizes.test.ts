// tier: default
import t from 'tap'
import type { QueueSizes } from '../../src/store/queues/queueSizes.ts'
import { until } from '../broker/helpers.ts'
import { message, openLeader, send } from './helpers.ts'

t.test("a topic's size is exact after sends, a restart and trims", async t => {
  const directory = t.testdir()
  const first = await openLeader(directory)
  const { log, state } = first
  log.segmentEntries = 1
  const stored: { position: number; bytes: number }[] = []
  // The second batch crosses the end of a chunk.
  for (const [count, length] of [
    [9_000, 1],
    [9_000, 7],
    [3, 50_000],
    [1, 1]
  ] as const) {
    const input = message('T', 0, 'x'.repeat(length))
    const sent = await Promise.all(Array.from({ length: count }, () => send(first.store, input)))
    const bytes = (await first.store.lookups.messageAt(sent[0]!.physicalOffset))!.length
    for (const { physicalOffset } of sent) stored.push({ position: physicalOffset, bytes })
    if (length === 7) t.match(first.store.sizes.of('T'), { messages: 18_000, isEstimate: true })
    await first.store.sizes.measure()
  }
  const sizeFrom = (start: number) => {
    const left = stored.filter(({ position }) => position >= start)
    const bytes = left.reduce((sum, each) => sum + each.bytes, 0)
    return { bytes, messages: left.length, isEstimate: false }
  }
  t.strictSame(first.store.sizes.of('T'), sizeFrom(0))
  await first.store.stop()

  const { store, node } = await openLeader(directory, { log, state })
  t.equal(store.sizes.of('T'), null, 'unknown until it is measured')
  await store.sizes.measure()
  t.strictSame(store.sizes.of('T'), sizeFrom(0))
  for (const [trims, kept] of [9_000, 18_000].entries()) {
    const { firstIndex: index, firstPosition: position } = node
      .segments()
      .findLast(each => each.firstPosition <= stored[kept]!.position)!
    await store.execute({ type: 'trimPrefix', index, position })
    await until(() => node.trims.length > trims)
    t.match(store.sizes.of('T'), { isEstimate: true })
    await store.sizes.measure()
    t.strictSame(store.sizes.of('T'), sizeFrom(position))
  }
  await store.stop()
})

t.test('the longest queues are measured first', async t => {
  const { store } = await openLeader(t.testdir())
  for (const topic of ['Short', 'Long', 'Long']) await send(store, message(topic, 0, 'x'))
  void store.sizes.measure()
  // That ends the measurement after its first queue.
  await (store.sizes as QueueSizes).stop()
  t.strictSame([store.sizes.of('Long')?.messages, store.sizes.of('Short')], [2, null])
  await store.stop()
})
