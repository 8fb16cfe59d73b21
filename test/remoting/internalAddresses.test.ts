// tier: fast
import t, { type Test } from 'tap'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { RequestCode, requestOf, response, responseTo } from '../../src/protocol/index.ts'
import {
  hiddenAt,
  RemotingClient,
  RemotingServer,
  withInternalAddresses
} from '../../src/remoting/index.ts'
import { freePort } from '../helpers/freePorts.ts'

const { clock, network: plain } = createRealPlatform()
const WHO = RequestCode.GET_BROKER_RUNTIME_INFO
const TIMEOUT_MS = 30_000

const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`

/** Starts a broker that responds with its name. Without `advertised`, it never says who it is. */
async function serve(t: Test, address: string, name: string, advertised?: string): Promise<void> {
  const port = Number(address.split(':')[1])
  const server = new RemotingServer({ clock, network: plain, logger: silentLogger, port })
  server.handle(WHO, () => response(0, name))
  server.handle(RequestCode.CHALLENGE, () =>
    advertised === undefined
      ? null
      : responseTo(RequestCode.CHALLENGE, { __LMQ_ADVERTISED: advertised })
  )
  await server.start()
  t.teardown(() => server.stop())
}

async function scene(t: Test) {
  const [advertised, internal] = [await freeAddress(), await freeAddress()]
  const { network } = withInternalAddresses(createRealPlatform())
  const client = new RemotingClient({ clock, network, logger: silentLogger })
  t.teardown(() => client.close())
  network.brokerAddresses!.addListed(`${advertised} ${internal}`)
  const who = async (): Promise<string | null> =>
    (await client.invoke(advertised, requestOf(WHO), TIMEOUT_MS)).remark
  return { advertised, internal, network, who }
}

t.test('a broker is reached at its internal address if the advertised one refuses', async t => {
  const { advertised, internal, network, who } = await scene(t)
  await serve(t, internal, 'broker', advertised)
  t.equal(await who(), 'broker')
  t.equal(await hiddenAt(network, advertised), internal)
})

t.test('also if the advertised address is silent', async t => {
  const { advertised, internal, who } = await scene(t)
  await serve(t, advertised, 'silent')
  await serve(t, internal, 'broker', advertised)
  t.equal(await who(), 'broker')
})

t.test('also if it leads to another broker, as localhost does in another container', async t => {
  const { advertised, internal, who } = await scene(t)
  await serve(t, advertised, 'other', 'localhost:1')
  await serve(t, internal, 'broker', advertised)
  t.equal(await who(), 'broker')
})

t.test('another broker at the internal address gets no request', async t => {
  const { advertised, internal, network, who } = await scene(t)
  await serve(t, internal, 'other', 'localhost:1')
  await t.rejects(who(), { code: 'LMQ_CONNECT_FAILED' })
  t.equal(await hiddenAt(network, advertised), null)
  await serve(t, advertised, 'broker', advertised)
  t.equal(await who(), 'broker')
})
