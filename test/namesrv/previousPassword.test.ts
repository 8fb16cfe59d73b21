// tier: default
/** The brokers' password changes while brokers and name servers restart in any order. */
import t, { type Test } from 'tap'
import { silentLogger } from '../../src/platform/index.ts'
import {
  initialUsers,
  RequestCode,
  ResponseCode,
  request,
  signed
} from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { eventually, newDirectory, platform, startBroker, TIMEOUT_MS } from '../broker/helpers.ts'
import { startNameServer } from './helpers.ts'

const inner = (fields: object) => ({
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'inner', ...fields })
})
const BOTH = { secretKey: 'the new password', previous: 'the old password' }

async function nameServer(t: Test, fields: object) {
  const { server } = await startNameServer(t, {
    directory: newDirectory(),
    settings: inner(fields)
  })
  const namesrvAddr = `127.0.0.1:${server.port}`
  const client = new RemotingClient({ ...platform, logger: silentLogger })
  t.teardown(() => client.close())
  const codeOf = async (code: number, fields: Record<string, string>, secretKey: string) => {
    const command = signed(request(code, fields), { accessKey: 'inner', secretKey })
    return (await client.invoke(namesrvAddr, command, TIMEOUT_MS)).code
  }
  return { namesrvAddr, codeOf }
}

t.test('a broker registers at a name server that knows only its previous password', async t => {
  const { namesrvAddr, codeOf } = await nameServer(t, { secretKey: BOTH.previous })
  await startBroker(t, { namesrvAddr, brokerClusterName: 'C', ...inner(BOTH) })
  const route = () => codeOf(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'C' }, BOTH.previous)
  await t.resolves(eventually(async () => (await route()) === ResponseCode.SUCCESS))
})

t.test('a name server accepts the previous password until it expires', async t => {
  const entry = { namespace: 'owners', key: 'Orders', value: 'shop' }
  for (const [previousValidUntil, code] of [
    ['2999-01-01T00:00:00Z', ResponseCode.SUCCESS],
    ['2020-01-01T00:00:00Z', ResponseCode.NO_PERMISSION]
  ] as const) {
    const { codeOf } = await nameServer(t, { ...BOTH, previousValidUntil })
    t.equal(await codeOf(RequestCode.PUT_KV_CONFIG, entry, BOTH.previous), code)
    t.equal(await codeOf(RequestCode.PUT_KV_CONFIG, entry, BOTH.secretKey), ResponseCode.SUCCESS)
  }
  const problems: string[] = []
  initialUsers(
    { initAuthenticationUser: '', ...inner({ ...BOTH, previousValidUntil: 'soon' }) },
    problems
  )
  t.match(problems, [/write previousValidUntil like/])
})
