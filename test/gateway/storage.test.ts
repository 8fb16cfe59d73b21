// tier: thorough (fills tables and buffers to their limits)
import t from 'tap'
import type { ClientInstance } from '../../src/client/parts.ts'
import { type DedupMode, GatewayStorage } from '../../src/gateway/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { decodeGatewayStore, GatewayStored } from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'
import { backendOf, startCluster } from '../client/cluster.ts'

t.test('messages that waited while requests failed may be stored already', async t => {
  const asked: string[] = []
  let failures = 2
  const backend = {
    platform,
    logger: silentLogger,
    leader: async () => 'leader',
    routes: { refresh: async () => null },
    caller: {
      request: async (
        _address: string,
        _code: number,
        _fields: object,
        { body }: { body: Buffer }
      ) => {
        const { head, messages } = decodeGatewayStore(body)
        asked.push(`${messages.map(message => message.body)} repeated ${head.repeated}`)
        // It arrives during the failure.
        if (failures === 2) void send('late', 'new')
        if (failures-- > 0) throw new Error('the connection was closed')
        return { body: GatewayStored.encode(GatewayStored.of()) }
      }
    }
  }
  const storage = new GatewayStorage(
    { ...backend, actingFor: () => backend } as unknown as ClientInstance,
    'b',
    'g',
    () => {}
  )
  const send = (body: string, identity: DedupMode): Promise<void> =>
    new Promise(resolve => {
      const empty = Buffer.alloc(0)
      const fields = { topic: 'T', spread: 0, bornTimestamp: 0, bornHost: empty, properties: empty }
      const waiter = { stored: resolve, rejected: () => {} }
      storage.send({ ...fields, body: Buffer.from(body), account: '' }, [], waiter, identity)
    })
  await Promise.all([send('mqtt', null), send('jms', 'new'), send('first', 'repeated')])
  await send('next', 'new')
  t.strictSame(asked, [
    'mqtt,jms,first repeated 2',
    'mqtt,jms,first repeated 1,2',
    'mqtt,jms,first repeated 1,2',
    'late repeated 0',
    'next repeated '
  ])
})

t.test(
  'changes and their responses are split by size, and only an oversized one fails',
  async t => {
    const cluster = await startCluster(t, 1)
    const { brokerName } = (await cluster.settled()).config.settings
    const storage = new GatewayStorage(backendOf(t, cluster), brokerName, 'g', () => {})
    t.teardown(() => storage.close())
    const put = (key: unknown, value: string) =>
      storage.change({
        space: 'gateway:sessions',
        key: String(key),
        value,
        version: '',
        account: ''
      })
    const keys = [...Array(18).keys()]
    const value = `1 ${'x'.repeat(1_000_000)}`
    // For a frame, and for an entry of this broker's log.
    const rejected = [16, 9].map(size => t.rejects(put('large', value.repeat(size)), RangeError))
    t.strictSame(new Set(await Promise.all(keys.map(key => put(key, value)))), new Set([null]))
    await Promise.all(rejected)
    const conflicts = await Promise.all(keys.map(key => put(key, '1 other')))
    t.ok(conflicts.every(conflict => conflict?.value === value))
  }
)
