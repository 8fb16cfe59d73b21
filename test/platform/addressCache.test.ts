// tier: fast
import { setImmediate as settled } from 'node:timers/promises'
import t from 'tap'
import { AddressCache } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** Resolves to a cache in which the names a to d have the address `old`. */
async function warmCache() {
  const clock = new FakeClock()
  const lookups: { resolve(addresses: string[]): void; reject(error: Error): void }[] = []
  const cache = new AddressCache(
    clock,
    () => new Promise((resolve, reject) => lookups.push({ resolve, reject }))
  )
  const first = [...'abcd'].map(name => cache.resolve(name))
  for (const lookup of lookups.splice(0)) lookup.resolve(['old'])
  await Promise.all(first)
  return { cache, clock, lookups }
}

t.test('a prompt lookup replaces the address, and a failed one keeps it', async t => {
  const { cache, lookups } = await warmCache()
  const [a, b, unknown] = [...'abz'].map(name => cache.resolve(name, () => t.fail('outdated')))
  lookups[0]!.resolve(['new'])
  for (const lookup of lookups.slice(1)) lookup.reject(new Error('EAI_AGAIN'))
  await t.rejects(unknown!, /EAI_AGAIN/)
  t.strictSame([await a, await b], [['new'], ['old']])
})

t.test('slow lookups delay no caller, and two run at a time', async t => {
  const { cache, clock, lookups } = await warmCache()
  const all = Promise.all([...'aabbcd'].map(name => cache.resolve(name)))
  clock.advance(50)
  t.strictSame((await all).flat(), new Array(6).fill('old'))
  t.equal(lookups.length, 2)
  lookups[0]!.reject(new Error('EAI_AGAIN'))
  await settled()
  clock.advance(1)
  await settled()
  t.equal(lookups.length, 3)
})

t.test('a late change is reported, unless the address changes with every lookup', async t => {
  const { cache, clock, lookups } = await warmCache()
  const used: string[] = []
  for (const address of ['x', 'y', 'y', 'z']) {
    const resolving = cache.resolve('a', () => used.push('outdated'))
    clock.advance(50)
    used.push(...(await resolving))
    lookups.pop()!.resolve([address])
    await settled()
  }
  t.equal(used.join(' '), 'old outdated x y y outdated')
})
