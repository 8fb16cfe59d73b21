// tier: fast; needs: disk
/** Directories that hold something already: what is not ours stays as it is, to the byte. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import t, { type Test } from 'tap'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { assertNoStore, checkStore, openStore } from '../../src/store/index.ts'
import { unpack } from './archive.ts'
import { raftOptions } from './helpers.ts'

const platform = createRealPlatform()

/** A start and a stop of a broker on the directory. */
async function start(directory: string): Promise<void> {
  const raft = raftOptions(0)
  const store = await openStore({ platform, logger: silentLogger, directory, raft })
  await store.start()
  await store.stop()
}

function contents(directory: string): Record<string, string> {
  const found: Record<string, string> = {}
  for (const name of readdirSync(directory, { recursive: true }) as string[]) {
    const path = join(directory, name)
    found[name] = statSync(path).isDirectory() ? 'directory' : readFileSync(path, 'latin1')
  }
  return found
}

async function rejected(t: Test, directory: string, reason: RegExp): Promise<void> {
  const before = contents(directory)
  await t.rejects(start(directory), { message: reason })
  await t.rejects(assertNoStore(platform.disk, directory), { message: reason })
  t.strictSame(contents(directory), before)
}

t.test('the store of a RocketMQ broker is rejected, with the way to take it over', async t => {
  const directory = join(t.testdir(), 'store')
  unpack('test/vectors/store/master-4.9.7.tgz', t.testdirName)
  writeFileSync(join(directory, 'lock'), '')
  await rejected(t, directory, /store of a RocketMQ broker.*storePathRootDir.*mqadmin importStore/)
})

t.test('that of a DLedger node, and one whose log lies elsewhere, likewise', async t => {
  const dledger = t.testdir({ 'dledger-n0': { data: { '00000000000000000000': 'x' } } })
  await rejected(t, dledger, /store of a RocketMQ broker/)
  const elsewhere = t.testdir({ config: { 'topics.json': '{}' }, consumequeue: {} })
  await rejected(t, elsewhere, /store of a RocketMQ broker/)
})

t.test('files of another program with the names of ours are rejected', async t => {
  const directory = t.testdir({ raft: { 'raft.db': 'x' } })
  await rejected(t, directory, /raft was not written by LedgerMQ.*another storePathRootDir/)
  const check = checkStore({ platform, directory })
  await t.rejects(check, { message: /not written by LedgerMQ/ })
  await rejected(t, t.testdir({ index: { 'index.html': '' } }), /index was not written by LedgerMQ/)
})

t.test('empty directories that a guide has made beforehand, and other files, are fine', async t => {
  const empty = { commitlog: {}, consumequeue: { T: {} }, index: {}, 'lost+found': {} }
  const directory = t.testdir({ ...empty, 'broker.conf': 'brokerName=b' })
  await start(directory)
  t.equal(readFileSync(join(directory, 'broker.conf'), 'utf8'), 'brokerName=b')
  await start(directory)
})

t.test('a first start that was killed is followed by another', async t => {
  const directory = t.testdir({ lock: {}, state: { LOG: '' } })
  mkdirSync(join(directory, 'raft'))
  await start(directory)
})

t.test('the store of a newer version is left to that one', async t => {
  const directory = t.testdir()
  await start(directory)
  for (const name of ['hardstate', 'hardstate.copy']) {
    const path = join(directory, 'raft', name)
    const bytes = readFileSync(path)
    for (const at of [0, 4096]) {
      const slot = bytes.subarray(at, at + 4096)
      slot.writeUInt8(99, 27) // the payload's version
      slot.writeUInt32BE(crc32(slot.subarray(8, 20 + slot.readUInt32BE(16))), 4)
    }
    writeFileSync(path, bytes)
  }
  const state = contents(join(directory, 'state'))
  await t.rejects(start(directory), { message: /newer version.*start the newer version/ })
  t.strictSame(contents(join(directory, 'state')), state)
})
