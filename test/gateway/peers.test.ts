// tier: default
import t from 'tap'
import { Peers } from '../../src/gateway/index.ts'
import type { PeersHost } from '../../src/gateway/peers.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const BEAT = `1 ${JSON.stringify({ round: 1, positions: {} })}`

/** Gateways with one clock and one log. Those whose names begin with "dead" are. */
function gateways() {
  const clock = new FakeClock()
  const beats = new Map([['dead 1', BEAT]])
  const home = {
    async change({ key, value, version }: { key: string; value?: string; version: string }) {
      if ((beats.get(key)?.split(' ')[0] ?? '') !== version) return {}
      if (value === undefined) beats.delete(key)
      else beats.set(key, value)
      return null
    },
    async readAll(_space: string, visit: (key: string, value: string) => void) {
      for (const [key, value] of beats) visit(key, value)
    },
    dead: async (names: string[]) => names.filter(name => name.startsWith('dead'))
  }
  const adopted: string[] = []
  const pass = async (seconds: number): Promise<void> => {
    for (let n = 0; n < seconds; n++) {
      await new Promise(resolve => setImmediate(resolve))
      clock.advance(1_000)
    }
  }
  const start = async (clientId: string, adoption: Promise<void>): Promise<void> => {
    await new Peers({
      backend: { clientId, platform: { clock }, logger: silentLogger },
      storages: { home },
      checkpoint: async () => ({}),
      adopt: (gateway: string) => {
        adopted.push(`${clientId}: ${gateway}`)
        return adoption
      }
    } as unknown as PeersHost).start()
    await pass(1)
  }
  return { beats, adopted, pass, start }
}

t.test('another gateway takes over from a successor that is alive but hangs', async t => {
  const { beats, adopted, pass, start } = gateways()
  await start('a', new Promise(() => {}))
  await start('b', Promise.resolve())
  await pass(8)
  t.strictSame(adopted, ['a: dead 1'])
  await pass(4)
  t.strictSame(adopted, ['a: dead 1', 'b: dead 1'])
  t.notOk(beats.has('dead 1'))
})

t.test('a successor that hangs still detects the next dead gateway', async t => {
  const { beats, adopted, pass, start } = gateways()
  await start('a', new Promise(() => {}))
  beats.set('dead-too 1', BEAT)
  await pass(20)
  t.strictSame(adopted, ['a: dead 1', 'a: dead-too 1'])
})
