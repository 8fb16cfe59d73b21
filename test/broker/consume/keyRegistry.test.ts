// tier: fast
import t from 'tap'
import { KEYED_LIMITS, type KeyedHost } from '../../../src/broker/consume/keyed/host.ts'
import type { KeyReader } from '../../../src/broker/consume/keyed/keyReader.ts'
import { KeyRegistry } from '../../../src/broker/consume/keyed/keyRegistry.ts'
import { endPause, release } from '../../../src/broker/consume/keyed/operations.ts'
import type { KeyState } from '../../../src/store/index.ts'

const limits = { ...KEYED_LIMITS, round: 2 }

/** Returns a book of five keys. */
function registryOf(state: (i: number) => KeyState): KeyRegistry {
  const keys = new Map([0, 1, 2, 3, 4].map(i => [`k${i}`, state(i)]))
  return new KeyRegistry(
    { topic: 'T', group: 'G', serial: 1, cursor: 100, timeMs: 0, keys },
    limits,
    0
  )
}

t.test('the keys of a dead gateway are freed in commands of bounded size', async t => {
  const lease = { popTime: 1, sinceMs: 0, visibleMs: 60_000, worker: 'w', gateway: 7 }
  const registry = registryOf(i => {
    const messages = [{ position: i, queueId: 0, offset: i, deliveries: 1 }]
    return { next: 0, waiting: 0, out: { messages, given: 1, state: 'given', ...lease } }
  })
  const sizes: number[] = []
  while (await release(7)({ registry: registry } as KeyReader, { limits } as KeyedHost))
    sizes.push(registry.takeChanges().length)
  t.strictSame(sizes, [2, 2, 1])
  t.equal(registry.ready.size, 5)
})

t.test('a pause ends only once, even if no consumer takes the key meanwhile', async t => {
  const lease = { popTime: 1, sinceMs: 0, visibleMs: 60_000, worker: 'w' }
  const registry = registryOf(i => {
    const messages = [{ position: i, queueId: 0, offset: i, deliveries: 1 }]
    return { next: 0, waiting: 0, out: { messages, given: 1, state: 'paused', ...lease } }
  })
  const end = () => endPause(3)({ registry } as KeyReader, { limits } as KeyedHost)
  t.strictSame([end(), end()], [true, false])
})

t.test('keys whose messages were deleted end in commands of bounded size', async t => {
  const registry = registryOf(i => ({ next: i, waiting: 1 }))
  const sizes: number[] = []
  for (let i = 0; i < 3; i++) {
    registry.refill(0, { messages: [], end: 100 })
    sizes.push(registry.takeChanges().length)
  }
  t.strictSame(sizes, [2, 2, 1])
  t.equal(registry.stored, 0)
})

t.test(
  'a message that was recorded under its own key is found after its key has changed',
  async t => {
    const keys = new Map([['@40', { next: 40, waiting: 1 }]])
    const progress = { topic: 'T', group: 'G', serial: 1, cursor: 100, timeMs: 0, keys }
    const registry = new KeyRegistry(progress, limits, 0)
    registry.refill(40, { messages: [{ position: 40, key: '@queue-0' }], end: 100 })
    t.strictSame(registry.find('@40')?.list, [40])
  }
)
