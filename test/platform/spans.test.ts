// tier: thorough (takes seconds); needs: own-process, disk
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import zlib from 'node:zlib'
import t from 'tap'
import {
  crc32,
  createRealPlatform,
  readSpans,
  type Span,
  type SpanResult,
  silentLogger,
  useReadThreads
} from '../../src/platform/index.ts'
import { BatchReads } from '../../src/platform/real/batchReads.ts'
import { SpanReader } from '../../src/platform/real/spanReader.ts'

const MIB = 1024 * 1024
const content = randomBytes(4 * MIB)
const directory = t.testdir({
  'failing.mjs': 'throw new Error("no thread")',
  'agent.cjs': 'if (!require("worker_threads").isMainThread) throw new Error("preloaded")'
})
const { disk } = createRealPlatform()
const warnings: string[] = []
const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) }

function spanAt(position: number, length: number): Span {
  const crc = zlib.crc32(content.subarray(position, position + length), 0xffff_fff0)
  return { position, length, seed: 0xffff_fff0, crc, parts: [0, 7, 9, length - 9] }
}

function partsOf(spans: readonly Span[]): Buffer {
  const parts = spans.flatMap(({ position: at, length }) => [
    content.subarray(at, at + 7),
    content.subarray(at + 9, at + length)
  ])
  return Buffer.concat(parts)
}

const PROGRAMS = {
  'the thread pool': null,
  'read threads': new URL('../../src/launch/readThread.js', import.meta.url),
  'the thread pool, after the read threads have failed': pathToFileURL(
    join(directory, 'failing.mjs')
  )
}

for (const [name, program] of Object.entries(PROGRAMS))
  t.test(`spans are read and verified by ${name}`, async t => {
    if (program !== null) await useReadThreads(program, logger)
    const file = await disk.open(join(directory, name), { create: true })
    t.teardown(() => file.close())
    // Leaves the page cache empty.
    await file.appendDurably([content], 0)
    const read = async (spans: Span[]): Promise<SpanResult> => {
      const request = { spans, bytes: partsOf(spans).length, allocate: Buffer.allocUnsafe }
      const cached = await readSpans(file, { ...request, isCacheOnly: true })
      return cached === 'uncached' ? readSpans(file, { ...request, isCacheOnly: false }) : cached
    }
    // More than a thread takes at once, from one span up to the limits.
    const lists = Array.from({ length: 30 }, (_, list) =>
      Array.from({ length: Math.min(128, 1 + list * 5) }, (_, i) =>
        spanAt(i * 30_001 + list, 4_096)
      )
    )
    lists.push([spanAt(MIB + 1, MIB)])
    for (const source of ['disk', 'page cache']) {
      const results = await Promise.all(lists.map(read))
      t.ok(
        results.every((result, i) => partsOf(lists[i]!).equals(result as Buffer)),
        source
      )
    }
    await file.write([Buffer.of(content[30_100]! ^ 1)], 30_100)
    for (const spans of [lists[1]!, lists[20]!])
      t.equal(await read(spans), spans[1], 'a flipped bit')
    const short = spanAt(content.length - 100, 4_096)
    t.equal(await read([short]), short, 'beyond the end')
    t.equal(warnings.length, name.includes('failed') ? 2 : 0)
  })

t.test('a read thread does not run the modules that its process preloads', async t => {
  const preload = `--require=${join(directory, 'agent.cjs')}`
  const script = `import('${new URL('../../src/platform/real/readThreads.js', import.meta.url)}')
    .then(({ ReadThreads }) => ReadThreads.open(new URL('${PROGRAMS['read threads']}'), console))
    .then(threads => threads.readSpans(0, { spans: [], bytes: 0, allocate: Buffer.alloc }))
    .then(result => console.log(result === null ? 'failed' : 'read'))`
  const env = { ...process.env, NODE_OPTIONS: JSON.stringify(preload) }
  t.equal(execFileSync(process.execPath, [preload, '-e', script], { env }).toString(), 'read\n')
})

t.test('a batch is read whole or reported as missed', async t => {
  const file = await open(join(directory, 'batch'), 'w+')
  t.teardown(() => file.close())
  const target = Buffer.alloc(8_192)
  const batch = await BatchReads.open(target.subarray(0, 4_000))
  if (batch === null) return t.plan(0, 'this system has no io_submit')
  const start = 2 ** 32 - 1_000
  const read = (descriptor: number, ...positions: number[]): boolean => {
    for (const position of positions) batch.add(descriptor, 2_000, start + position)
    return batch.submit()
  }
  await file.write(content, 0, 10_000, start)
  t.notOk(read(file.fd, 0, 0, 0), 'more than the target takes')
  t.ok(target.every(byte => byte === 0))
  t.notOk(read(file.fd, 0, 9_000), 'beyond the end')
  t.notOk(read(-1, 0), 'no file')
  // Some file systems, such as tmpfs, reject a read that must not wait.
  if (!(await SpanReader.open('cache')).readInto(file.fd, Buffer.alloc(1), start)) return
  t.ok(read(file.fd, 7_001, 3))
  const expected = Buffer.concat([content.subarray(7_001, 9_001), content.subarray(3, 2_003)])
  t.ok(target.subarray(0, 4_000).equals(expected))
})

t.test('the native CRC-32 equals that of zlib', async t => {
  t.not(crc32, zlib.crc32)
  for (const length of [0, 1, 63, 64, 4_096, MIB + 3]) {
    const bytes = content.subarray(5, 5 + length)
    t.equal(crc32(bytes), zlib.crc32(bytes))
    t.equal(crc32(bytes, 0xfedc_ba98), zlib.crc32(bytes, 0xfedc_ba98))
  }
})

t.test('appends may change between the page cache and direct writes within a block', async t => {
  const path = join(directory, 'appended')
  const file = await disk.open(path, { create: true })
  for (let at = 0; at < 60_000; at += 1_500)
    await file.appendDurably([content.subarray(at, at + 1_500)], at, at % 4_500 === 0)
  await file.close()
  t.ok((await disk.readFile(path)).subarray(0, 60_000).equals(content.subarray(0, 60_000)))
})
