// tier: thorough (a long series of cases)
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { LiveConfig } from '../../src/broker/index.ts'
import { bucketOptions, S3Bucket } from '../../src/tiered/index.ts'
import { platform, small } from '../broker/helpers.ts'
import { KEYS, tieredKeys } from '../helpers/objectStores.ts'

function configWith(more: Record<string, string>): LiveConfig {
  const entries = { ...small, storePathRootDir: '/store', ...more } as Record<string, string>
  return new LiveConfig(Object.entries(entries), {}, platform)
}

t.test(
  'a write asks for encryption and a check of its body; keys change, and stay secret',
  async t => {
    const seen: IncomingHttpHeaders[] = []
    const server = createServer(({ headers }, response) => {
      seen.push(headers)
      // As AWS, which quotes the key's id.
      response
        .writeHead(403)
        .end(
          `<Error><Code>InvalidAccessKeyId</Code><Message>${headers.authorization}</Message></Error>`
        )
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close())
    const config = configWith({
      ...tieredKeys(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
      objectStoreEncryption: 'aws:kms',
      objectStoreKmsKeyId: 'alias/mq'
    })
    const bucket = new S3Bucket(bucketOptions(config, platform.clock))
    const rejection = (): Promise<string> =>
      bucket.write('a', Buffer.from('b')).then(String, String)
    t.match(await rejection(), /history\/mq\/a was rejected: 403 InvalidAccessKeyId$/)
    t.match(seen[0], {
      authorization: KEYS.accessKeyId,
      'content-md5': createHash('md5').update('b').digest('base64'),
      'x-amz-server-side-encryption': 'aws:kms',
      'x-amz-server-side-encryption-aws-kms-key-id': 'alias/mq'
    })
    t.notMatch(config.lines(), 'c0ffee')
    config.update([['objectStoreAccessKey', 'next-id']])
    await rejection()
    t.match(seen[1]?.authorization, 'Credential=next-id/')
    bucket.close()
  }
)

t.test('a range read fills its buffers, however the store responds', async t => {
  const object = randomBytes(300_000)
  const server = createServer(({ url, headers }, response) => {
    const [first, last] = headers.range!.slice('bytes='.length).split('-').map(Number)
    const range = object.subarray(first, last! + 1)
    if (url!.endsWith('ignored')) response.end(object)
    else if (url!.endsWith('chunked')) response.writeHead(206).end(range)
    else {
      const status = url!.endsWith('missing') ? 404 : 206
      response.writeHead(status, { 'content-length': range.length }).end(range)
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const config = configWith(
    tieredKeys(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  )
  const bucket = new S3Bucket(bucketOptions(config, platform.clock))
  const read = async (name: string, at: number): Promise<Buffer> => {
    const buffers = [100_001, 1, 99_998].map(bytes => Buffer.alloc(bytes))
    const bytes = await bucket.readInto(name, at, buffers)
    return Buffer.concat(buffers, bytes)
  }
  for (const name of ['plain', 'chunked', 'ignored']) {
    t.ok((await read(name, 7)).equals(object.subarray(7, 200_007)), name)
    t.ok((await read(name, 250_000)).equals(object.subarray(250_000)), `${name}, at the end`)
  }
  await t.rejects(read('missing', 7), /was rejected: 404/)
  bucket.close()
})

t.test('settings that cannot work are rejected at the start', async t => {
  const keys = tieredKeys('http://store')
  t.throws(() => configWith({ objectStoreBucket: 'gs://bucket' }), /use a bucket name/)
  t.throws(() => configWith({ ...keys, objectStoreSecretKey: '' }), /belong together/)
  t.throws(
    () => configWith({ ...keys, objectStoreEndpoint: 'http://a:b@store' }),
    /without a password/
  )
  t.equal(configWith({ ...keys, fileReservedTime: '0' }).settings.fileReservedMs, 0)
})

t.test(
  'fileReservedTime can become 0 at run time, if the broker has started with a bucket',
  async t => {
    const keys = tieredKeys('http://store')
    const config = configWith(keys)
    config.update([['fileReservedTime', '0']])
    t.equal(config.settings.fileReservedMs, 0)
    const without = configWith({})
    without.update(Object.entries(keys))
    t.throws(() => without.update([['fileReservedTime', '0']]), /fileReservedTime = 0/)
  }
)
