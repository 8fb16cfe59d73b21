// tier: thorough (starts many processes)
import t from 'tap'
import { startMetrics } from '../../src/launch/startup/metricsStart.ts'
import { type Settings, startBroker } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { holdPort } from './programs.ts'

t.test('a broker that cannot serve metrics continues without them, and logs why', async t => {
  const start = async (
    settings: Settings
  ): Promise<{ served: boolean; logger: RecordingLogger }> => {
    const broker = await startBroker(t, settings)
    const logger = new RecordingLogger()
    const server = await startMetrics(broker, logger)
    await server?.close()
    return { served: server !== null, logger }
  }
  const port = String(await freePort())
  const on = { metricsExporterType: 'PROM', metricsPromExporterPort: port }
  t.equal((await start(on)).served, true)
  await holdPort(t, Number(port))
  const taken = await start(on)
  t.equal(taken.served, false)
  t.match(taken.logger.lines, [
    {
      level: 'error',
      message: /^LMQ7010: Metrics disabled: cannot listen/,
      fields: { reason: /EADDRINUSE/ }
    }
  ])
  const other = await start({ metricsExporterType: 'LOG' })
  t.strictSame(other.logger.messages('warn'), [
    'LMQ7009: Not supported: metricsExporterType=LOG. Use PROM.'
  ])
  const off = await start({})
  t.strictSame([off.served, off.logger.lines], [false, []])
})
