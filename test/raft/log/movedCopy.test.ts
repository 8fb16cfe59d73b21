// tier: default
import { crc32 } from 'node:zlib'
import t from 'tap'
import type { Disk } from '../../../src/platform/index.ts'
import {
  CopyDamagedError,
  decodeManifest,
  discardBefore,
  encodeManifest,
  finishDiscard,
  LogCopy,
  logPart,
  type Manifest,
  movedNameOf,
  STATE_NAME,
  switchToCopy,
  switchToState,
  withMovedFiles
} from '../../../src/raft/log/index.ts'
import { fileName } from '../../../src/raft/log/names.ts'
import { installCopy, pendingInstall } from '../../../src/raft/log/snapshots/switchLog.ts'
import { encodeConfiguration } from '../../../src/raft/wire/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { DIRECTORY, Process, SEGMENT_BYTES } from './harness.ts'

const UNITS = 64
const STATE = Buffer.from('the state')
const MOVED = `${DIRECTORY}/moved`
const CONFIGURATION = { version: 1, clusterId: 'c1', members: [] }

/** By the number of a segment, the text that its file repeats. */
type Texts = Record<number, string>

const nameOf = (segment: number | string): string =>
  [0, 1].map(more => fileName((Number(segment) + more) * SEGMENT_BYTES)).join('-')

function fileOf(text: string): Buffer {
  const file = Buffer.from(`${text.repeat(1000)}....`)
  file.writeUInt32BE(crc32(file.subarray(0, -4)), file.length - 4)
  return file
}

const source = await Process.start(new MemoryDisk())
for (let i = 0; i < 5; i++) source.append(5_000)
await source.written()
source.log.commitTo(5)
source.log.release(5)
await source.wait(source.log.trimPrefix(5, 4 * SEGMENT_BYTES))
const PLAIN: Manifest = {
  ...{ version: 1, snapshotId: 's', index: 5, segmentBytes: SEGMENT_BYTES },
  ...{ stateBytes: STATE.length, stateCrc: crc32(STATE) },
  ...{ configurationIndex: 0, configuration: CONFIGURATION },
  ...(await source.wait(logPart(source.log, 5, SEGMENT_BYTES)))
}

function offerOf(texts: Texts, lacking: number[] = [], change: Partial<Manifest> = {}) {
  const files = new Map(Object.entries(texts).map(([at, text]) => [nameOf(at), fileOf(text)]))
  const moved = Array.from(files, ([name, file]) => ({
    name,
    bytes: file.length,
    crc: file.readUInt32BE(file.length - 4)
  }))
  const listing = { moved, lacking: lacking.map(nameOf) }
  return { files, manifest: withMovedFiles({ ...PLAIN, ...change }, listing) }
}

/** Copies up to `chunks` chunks. Resolves to the bytes of moved files that it has fetched. */
async function fetch(
  disk: Disk,
  { files, manifest }: ReturnType<typeof offerOf>,
  { chunks = Number.POSITIVE_INFINITY, stateOnly = false } = {}
): Promise<number> {
  const copy = await LogCopy.open(disk, new FakeClock(), DIRECTORY, manifest, UNITS, stateOnly)
  let fetched = 0
  try {
    for (let chunk = 0; chunk < chunks; chunk++) {
      const part = await copy.nextMissing(1500)
      if (part === null) break
      const file = part.file === STATE_NAME ? STATE : files.get(movedNameOf(part.file)!)
      const bytes =
        file?.subarray(part.offset, part.offset + part.bytes) ??
        (await source.log.readUnchecked(Number(part.file) + part.offset, part.bytes))!
      if (movedNameOf(part.file) !== null) fetched += bytes.length
      await copy.write(part, bytes)
    }
  } finally {
    await copy.close()
  }
  return fetched
}

/** Returns the disk of a stopped follower with these files. */
async function follower(texts: Texts = {}, seed = 1): Promise<MemoryDisk> {
  const disk = new MemoryDisk({ seed })
  await (await Process.start(disk)).stop()
  const mounted = disk.mount()
  await mounted.makeDirectory(MOVED)
  await mounted.syncDirectory(DIRECTORY)
  for (const [at, text] of Object.entries(texts))
    await mounted.writeFileAtomic(`${MOVED}/${nameOf(at)}`, fileOf(text))
  return disk
}

function optionsOf(disk: Disk) {
  const configurationBody = Buffer.from(encodeConfiguration(CONFIGURATION))
  const clock = new FakeClock()
  return { disk, clock, directory: DIRECTORY, unitsPerIndexFile: UNITS, configurationBody }
}

/** Restarts the node, and resolves to the texts of its files. */
async function textsOn(disk: MemoryDisk): Promise<Texts> {
  await (await Process.start(disk)).stop()
  const texts: Texts = {}
  for (const { name, bytes } of await disk.mount().list(MOVED)) {
    const file = disk.contents(`${MOVED}/${name}`)
    const text = String(file.subarray(0, (bytes - 4) / 1000))
    texts[Number.parseInt(name, 10) / SEGMENT_BYTES] = file.equals(fileOf(text)) ? text : 'damaged'
  }
  return texts
}

t.test('only a manifest with files has the new version, and their names are checked', async t => {
  t.strictSame(encodeManifest(offerOf({}).manifest), encodeManifest(PLAIN))
  const { manifest } = offerOf({ 0: 'a' }, [1])
  t.match(decodeManifest(encodeManifest(manifest)), { ...manifest, version: 2 })
  const file = manifest.moved![0]!
  for (const change of [
    { version: 1 },
    { lacking: [file.name] },
    { lacking: ['../hardstate'] },
    { moved: [{ ...file, name: nameOf(4) }] },
    { moved: [{ ...file, bytes: 3 }] },
    { moved: {} }
  ])
    t.equal(decodeManifest(encodeManifest({ ...manifest, ...change } as Manifest)), null)
})

t.test(
  'an install keeps only own files that are the offered ones, or that the sender lacks',
  async t => {
    const disk = await follower({ 0: 'same', 1: 'fork', 2: 'gone', 3: 'last' })
    const offer = offerOf({ 0: 'same', 1: 'real' }, [3])
    t.equal(await fetch(disk.mount(), offer), 4004)
    t.match(await textsOn(disk), { 1: 'fork', 2: 'gone' }, 'the old log stays in effect')
    await switchToCopy(optionsOf(disk.mount()), offer.manifest, null)
    t.strictSame(await textsOn(disk), { 0: 'same', 1: 'real', 3: 'last' })
  }
)

t.test('fetched files count for later snapshots of the same log, even if rewritten', async t => {
  const later = { 0: 'a', 1: 'bbb', 2: 'ccc' }
  const OTHER_LOGS = [{ indexTerm: 9 }, { configuration: { ...CONFIGURATION, clusterId: 'c2' } }]
  for (const change of [{}, ...OTHER_LOGS]) {
    const disk = await follower()
    await fetch(disk.mount(), offerOf({ 0: 'aaa', 1: 'bbb' }), { chunks: 4 })
    await textsOn(disk)
    const isSameLog = !OTHER_LOGS.includes(change as never)
    const offer = offerOf(later, [], { snapshotId: 's2', ...change })
    t.equal(await fetch(disk.mount(), offer), (isSameLog ? 0 : 1004) + 1504 + 3004)
    await switchToCopy(optionsOf(disk.mount()), offer.manifest, null)
    t.strictSame(await textsOn(disk), { ...later, 0: isSameLog ? 'aaa' : 'a' })
  }
})

t.test('a file that differs from the offer is fetched again', async t => {
  const disk = await follower()
  const damaged = offerOf({ 0: 'aaa' })
  damaged.files.get(nameOf(0))![7]! ^= 1
  await t.rejects(fetch(disk.mount(), damaged), CopyDamagedError)
  t.equal(await fetch(disk.mount(), offerOf({ 0: 'aaa' })), 3004)
})

t.test('a follower that keeps its log keeps its files, and fetches the others once', async t => {
  const disk = await follower({ 0: 'own', 3: 'newer' })
  const offer = offerOf({ 0: 'a', 1: 'b', 2: 'c' })
  t.equal(await fetch(disk.mount(), offer, { stateOnly: true, chunks: 2 }), 2008)
  t.equal(await fetch(disk.mount(), offer, { stateOnly: true }), 1004, 'the last was not verified')
  await switchToState(optionsOf(disk.mount()), offer.manifest)
  t.strictSame(await textsOn(disk), { 0: 'own', 1: 'b', 2: 'c', 3: 'newer' })
})

t.test(
  'a discard deletes the files of another log, and those that need too much space',
  async t => {
    for (const continues of [false, true]) {
      const disk = await follower({ 0: 'own', 1: 'larger', 2: 'gone' })
      const offer = offerOf({ 0: 'aaa', 1: 'bbb', 3: 'd' })
      await fetch(disk.mount(), offerOf({ 3: 'd' }), { chunks: 2 })
      const options = optionsOf(disk.mount())
      await discardBefore(options, offer.manifest, continues)
      await finishDiscard(options.disk, options.clock, DIRECTORY)
      t.strictSame(await textsOn(disk), continues ? { 0: 'own', 3: 'd' } : { 3: 'd' })
    }
  }
)

t.test('a new log does not start beside the files of an earlier one', async t => {
  const disk = await follower({ 0: 'a' })
  for (const name of ['hardstate', 'hardstate.copy'])
    await disk.mount().remove(`${DIRECTORY}/${name}`)
  await t.rejects(Process.start(disk), /moved contains messages, but the hard state/)
})

t.test('a power loss at any step leaves the old files or all new ones', async t => {
  const [old, offered] = [
    { 0: 'same', 1: 'fork', 2: 'gone' },
    { 0: 'same', 1: 'real', 3: 'new' }
  ]
  const offer = offerOf(offered)
  const outcomes = new Set<boolean>()
  for (let step = 1, isDone = false; !isDone; step++) {
    const disk = await follower(old, step)
    const killed = new Promise<boolean>(resolve => disk.killAt(step, () => resolve(false)))
    const mounted = disk.mount()
    const install = async (): Promise<boolean> => {
      await fetch(mounted, offer)
      await switchToCopy(optionsOf(mounted), offer.manifest, null)
      await installCopy(mounted, DIRECTORY)
      return true
    }
    isDone = await Promise.race([killed, install().catch(() => killed)])
    disk.killAt(Number.MAX_SAFE_INTEGER, () => {})
    disk.powerLoss('random')
    const isNew = (await pendingInstall(disk.mount(), new FakeClock(), DIRECTORY)) !== null
    outcomes.add(isNew)
    const found = await textsOn(disk)
    if (JSON.stringify(found) !== JSON.stringify(isNew ? offered : old))
      t.fail(`step ${step}`, { found })
  }
  t.equal(outcomes.size, 2)
})
