// tier: default; needs: weed, minio, garage, rclone
/** A broker, its clients and `mqadmin restore` against real object stores. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import process from 'node:process'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { decodeStoredMessages, RequestCode } from '../../src/protocol/index.ts'
import {
  halt,
  movedPlatform,
  newDirectory,
  serving,
  startBroker,
  TestClient,
  until
} from '../broker/helpers.ts'
import { eightFreePorts } from '../helpers/freePorts.ts'
import { needs } from '../helpers/needs.ts'
import { KEYS, LOCATION, ObjectStore, STORES, tieredKeys } from '../helpers/objectStores.ts'
import { mqadmin } from '../launch/programs.ts'

/** Two parts, the second one shorter; messages lie across blocks and parts. */
const SEGMENT_BYTES = 20 * 1024 * 1024
const BODY = randomBytes(700_000)
const COUNT = 32

function bodyOf(number: number): Buffer {
  return Buffer.concat([Buffer.from(`${number} `), BODY])
}

async function offloaded({ store }: Broker): Promise<void> {
  await until(() => store.tables.tiered.head?.stored === SEGMENT_BYTES, 120_000)
  await store.cleanExpired()
  await until(() => store.runtime().logStartPosition === SEGMENT_BYTES)
}

/** Returns the numbers of the messages of queue 0, which must be intact. */
async function readAll(t: Test, { address, store }: Broker): Promise<number[]> {
  const client = new TestClient(t, address)
  const numbers: number[] = []
  while (numbers.length < store.queues.maxOffset('T', 0)) {
    const response = await client.pull('T', 0, numbers.length)
    if (/has not responded/.test(response.remark ?? '')) continue
    if (response.body === null) throw new Error(`${response.code} ${response.remark}`)
    for (const { body } of decodeStoredMessages(response.body)) {
      const number = Number.parseInt(body.toString('latin1', 0, 8), 10)
      numbers.push(body.equals(bodyOf(number)) ? number : -1)
    }
  }
  return numbers
}

for (const [program, name] of Object.entries(STORES)) {
  t.test(`a history in ${name}`, needs(program), async t => {
    const objects = new ObjectStore(name, newDirectory(), await eightFreePorts())
    t.teardown(() => objects.kill())
    await objects.start()
    const all = Array.from({ length: COUNT }, (_, i) => i)
    const lines: string[] = []
    const note = (...words: unknown[]): void => void lines.push(JSON.stringify(words))
    const logger = { debug: note, info: note, warn: note, error: note }
    const settings = {
      ...tieredKeys(objects.url),
      mappedFileSizeCommitLog: String(SEGMENT_BYTES),
      fileReservedTime: '0',
      objectStoreEncryption: name === 'seaweedfs' ? 'AES256' : ''
    }
    const probe = async (objectStoreEncryption: string): ReturnType<typeof mqadmin> => {
      const own = { ...settings, objectStoreEncryption, storePathRootDir: newDirectory() }
      return await mqadmin('checkBucket', '-c', await fileOf(own))
    }
    const fit = await probe('')
    t.match(fit, { status: 0, text: /is suitable/ }, fit.text)
    if (name !== 'rclone') t.notMatch(fit.text, /WARNING|NOTE/)
    t.equal((await probe('AES256')).status, name === 'seaweedfs' ? 0 : 1, 'only one encrypts')
    const platform = movedPlatform()
    const broker = await startBroker(t, settings, { logger, platform })
    await serving(broker)
    await until(() => broker.store.tables.tiered.head?.point != null, 120_000)
    const client = new TestClient(t, broker.address)
    for (const number of all)
      await client.send('T', bodyOf(number), { props: { KEYS: `k${number}` } })
    await offloaded(broker)

    t.strictSame(await readAll(t, broker), all, 'pulls get what has left the disk')
    const query = { topic: 'T', key: 'k23', maxNum: 9, beginTimestamp: 0, endTimestamp: 2 ** 50 }
    const [found] = decodeStoredMessages(
      (await client.invoke(RequestCode.QUERY_MESSAGE, query)).body!
    )
    t.equal(found?.queueOffset, 23)
    const byId = await client.invoke(RequestCode.VIEW_MESSAGE_BY_ID, {
      offset: found!.physicalOffset
    })
    t.equal(byId.body?.length, found!.totalSize)
    const { folder } = broker.store.tables.tiered.head!
    const bucket = objects.bucket()
    t.teardown(() => bucket.close())
    const parts = await bucket.list(`${folder}/sorted/sums`)
    t.equal(parts.length, 2)
    // rclone lists by time of change, and the two parts are uploaded at once.
    if (name !== 'rclone') {
      t.strictSame(await bucket.list(`${folder}/sorted/sums`, { max: 1 }), [parts[0]])
      t.strictSame(await bucket.list(`${folder}/sorted/sums`, { after: parts[0]!, max: 9 }), [
        parts[1]
      ])
    }

    platform.advance(3_600_000)
    await until(
      () => (broker.store.tables.tiered.head?.point?.position ?? 0) > SEGMENT_BYTES,
      120_000
    )
    const restore = async (...more: string[]): Promise<Broker> => {
      const own = { ...settings, storePathRootDir: newDirectory() }
      const file = await fileOf(own)
      const { status, text } = await mqadmin('restore', '-d', LOCATION, '-c', file, '-y', ...more)
      t.equal(status, 0, text)
      if (more.length === 0) t.match(text, 'Older messages stay in the bucket.')
      const restored = await startBroker(t, own)
      await serving(restored)
      const { store } = restored
      await until(() => store.tiered.unindexedBytes === 0, 120_000)
      await until(
        () =>
          store.tables.tiered.head?.folder !== folder && store.tables.tiered.head?.point != null,
        120_000
      )
      return restored
    }
    t.strictSame(await readAll(t, await restore()), all, 'a restored group has the whole history')
    const twice = await mqadmin(
      'restore',
      '-d',
      LOCATION,
      '-c',
      await fileOf({ ...settings, storePathRootDir: newDirectory() })
    )
    t.match(twice.text, /select one of these tiered storage folders with -g: b\/\w{16} \(cluster C/)
    const mistyped = await fileOf({ ...settings, storePathRootDir: newDirectory() })
    const other = await mqadmin('restore', '-d', `${LOCATION}q`, '-c', mistyped)
    t.match(other, { status: 1, text: /-d is not the objectStoreBucket of / })
    const earlier = await readAll(
      t,
      await restore('-g', folder, '-t', String(found!.storeTimestamp))
    )
    t.strictSame(earlier.slice(0, 24), all.slice(0, 24), 'or what was stored until a moment')
    t.ok(earlier.length < COUNT)
    t.strictSame(
      await bucket.list(`${folder}/sorted/sums`),
      parts,
      'they write to folders of their own'
    )

    const variables = {
      AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
      AWS_ENDPOINT_URL: objects.url
    }
    const run = (...args: string[]): Promise<{ stdout: string }> =>
      promisify(execFile)('bin/mqadmin', [...args, '-d', 's3://history/backups'], {
        env: { ...process.env, ...variables }
      })
    await run('backup', '-b', broker.address)
    t.match((await run('backup', '-b', broker.address, '-l', '1')).stdout, 'removed old backups: 1')
    const fresh = await fileOf({ storePathRootDir: newDirectory() })
    t.match((await run('restore', '-c', fresh, '-y')).stdout, 'Restored into')

    const wrong = objects.bucket({ keys: () => ({ ...KEYS, secretAccessKey: 'wrong' }) })
    const rejection = String(await wrong.write('x', BODY.subarray(0, 9)).catch(error => error))
    wrong.close()
    t.match(rejection, /was rejected: 40[03]/)
    const shown = String((await client.invoke(RequestCode.GET_BROKER_CONFIG)).body)
    await halt(broker)
    t.notMatch([rejection, shown, ...lines].join('\n'), /c0ffee/, 'no key is shown')
    await bucket.remove(`${folder}/sorted/sums/${parts[0]}`)
    await bucket.remove(`${folder}/sorted/sums/${parts[0]}`)
    await t.rejects(bucket.read(`${folder}/sorted/sums/${parts[0]}`), /rejected: 404/)
  })
}

/** Writes a broker's configuration file. */
async function fileOf(settings: { storePathRootDir: string }): Promise<string> {
  const file = `${settings.storePathRootDir}.conf`
  const entries = Object.entries({ ...settings, brokerName: 'b' })
  await writeFile(file, entries.map(pair => `${pair.join('=')}\n`).join(''))
  return file
}
