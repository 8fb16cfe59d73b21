// tier: default; needs: disk
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { TLS_DEFAULTS } from '../../src/platform/index.ts'
import { FileIdentity } from '../../src/platform/tls/tlsIdentity.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

t.test('a slow read of the files does not replace a later one', async t => {
  const trustCertPath = join(t.testdir({ 'ca.pem': 'new' }), 'ca.pem')
  const client = { ...TLS_DEFAULTS.client, trustCertPath, verifiesPeer: true }
  const logger = new RecordingLogger()
  const identity = new FileIdentity({ ...TLS_DEFAULTS, client }, 'client', logger)
  const ends: ((result: Buffer | Promise<Buffer>) => void)[] = []
  const slow = t.capture(files, 'readFile', () => new Promise(resolve => ends.push(resolve)))
  syncBuiltinESMExports()
  const earlier = [identity.current(), identity.current()]
  slow.restore()
  syncBuiltinESMExports()
  const later = await identity.current()
  ends[0]!(Buffer.from('old'))
  ends[1]!(Promise.reject(new Error('it was missing')))
  for (const options of await Promise.all(earlier)) t.equal(options, later)
  t.strictSame(logger.lines, [])
})
