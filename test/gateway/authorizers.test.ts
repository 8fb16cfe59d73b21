// tier: fast
import t from 'tap'
import { ClientError } from '../../src/client/index.ts'
import type { Backend } from '../../src/client/parts.ts'
import { Authorizers } from '../../src/gateway/authorizers.ts'
import { ResponseCode } from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

type Kind = 'open' | 'allows' | 'denies' | 'down' | 'silent' | 'rocketmq'

/** Each group has one broker. The letters of a topic are the names of its groups. */
function clusterOf(kinds: Record<string, Kind>) {
  const dataOf = (brokerName: string) => {
    const addresses = new Map([[0, brokerName]])
    return { cluster: 'C', brokerName, addresses, brokerAddrs: addresses }
  }
  const brokerAddrTable = new Map(Object.keys(kinds).map(name => [name, dataOf(name)]))
  const command = { decodeBody: () => ({ brokerAddrTable }) }
  const request = async (name: string) => {
    const kind = kinds[name]
    if (kind === 'silent') await new Promise(() => {})
    if (kind === 'down') throw new ClientError('CONNECTION', 'down')
    const responseCode = ResponseCode.REQUEST_CODE_NOT_SUPPORTED
    if (kind === 'rocketmq') throw new ClientError('REFUSED', 'unsupported', { responseCode })
    const header = kind === 'denies' ? { refusal: name } : {}
    return { header, decodeBody: () => ({ epoch: kind, count: 0, users: [] }) }
  }
  const query = async (name: string) => new Map([['aclEnable', String(kinds[name] !== 'open')]])
  const backend = {
    platform: { clock: new FakeClock() },
    actingFor: (): unknown => backend,
    routes: { onChange() {}, get: async (topic: string) => ({ brokers: [...topic].map(dataOf) }) },
    nameServers: { request: async () => ({ command }), cluster: async () => 'C' },
    caller: { request, query, call: async () => ({ code: ResponseCode.QUERY_NOT_FOUND }) }
  }
  let changes = 0
  const authorizers = new Authorizers(
    backend as unknown as Backend,
    true,
    () => changes++,
    () => true
  )
  return {
    kinds,
    /** Resolves to the group that denies, or null. */
    decide: async (topic = '', needsAll = false) =>
      (await authorizers.decide(Buffer.from('query'), topic, needsAll)).refusal ?? null,
    async pollInvalidates() {
      const before = changes
      authorizers.poll()
      await new Promise(setImmediate)
      return changes > before
    }
  }
}

t.test('an open group decides only if all groups are known to be open', async t => {
  t.equal(await clusterOf({ a: 'open', b: 'open' }).decide(), null)
  await t.rejects(clusterOf({ a: 'open', b: 'down' }).decide())
  await t.rejects(clusterOf({ a: 'open', b: 'rocketmq' }).decide())
  const { kinds, decide } = clusterOf({ a: 'open', b: 'denies' })
  t.strictSame([await decide(), await decide('a')], ['b', 'b'])
  kinds['b'] = 'down'
  await t.rejects(decide())
  kinds['b'] = 'open'
  await t.rejects(decide(), 'nor after a restart without access control')
})

t.test('the groups that have a topic decide, without waiting for others', async t => {
  const { decide } = clusterOf({ a: 'allows', b: 'denies', c: 'silent', d: 'rocketmq' })
  t.strictSame(
    [await decide('a', true), await decide('b'), await decide('ab', true), await decide('d')],
    [null, 'b', 'b', null]
  )
})

t.test('decisions are made again when a group returns or fails', async t => {
  const { kinds, decide, pollInvalidates } = clusterOf({ a: 'allows', b: 'down' })
  t.equal(await decide('ab', true), null)
  t.equal(await pollInvalidates(), false)
  kinds['b'] = 'denies'
  t.equal(await pollInvalidates(), true)
  t.equal(await decide('ab', true), 'b')
  kinds['a'] = 'down'
  t.equal(await pollInvalidates(), true)
})
