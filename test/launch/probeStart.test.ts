// tier: default
import { get } from 'node:http'
import t from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { startProbes } from '../../src/launch/startup/probeStart.ts'
import { serving, startBroker } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const invoke = (port: number, path: string): Promise<[number, string]> =>
  new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path }, async response => {
      let body = ''
      for await (const chunk of response) body += chunk
      resolve([response.statusCode!, body])
    }).on('error', reject)
  })

t.test('a broker responds to load balancers from startup on', async t => {
  const httpPort = await freePort()
  const broker = await startBroker(t, { httpPort: String(httpPort) })
  const { settings } = broker.config
  let started: Broker | null = null
  const logger = new RecordingLogger()
  const server = await startProbes(settings, logger, () => started)
  t.teardown(() => server?.close())
  t.strictSame(await invoke(httpPort, '/live'), [200, 'running\n'])
  t.strictSame(await invoke(httpPort, '/leader'), [503, 'starting\n'])
  await serving(broker)
  started = broker
  t.strictSame(await invoke(httpPort, '/leader?from=here'), [200, 'leader\n'])
  t.equal((await invoke(httpPort, '/elsewhere'))[0], 404)

  t.equal(await startProbes(settings, logger, () => started), null)
  t.match(logger.lines, [
    { level: 'warn', message: /another httpPort$/, fields: { reason: /EADDRINUSE/ } }
  ])
})
