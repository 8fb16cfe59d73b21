// tier: default; needs: own-process
/** What the real disk asks of systems that the tests do not run on, and of disks that fail. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { realDisk } from '../../src/platform/real/realDisk.ts'

type Done = (error: Error | null, bytes?: number) => void
const ONLY_LINUX = { skip: process.platform !== 'linux' && 'needs Linux' }
const BYTES = [Buffer.from('entry')]
const failure = (code: string): Error => Object.assign(new Error(code), { code })

function replace<T extends object>(t: Test, owner: T, name: keyof T, by: unknown): void {
  const real = owner[name]
  Object.assign(owner, { [name]: by })
  t.teardown(() => void Object.assign(owner, { [name]: real }))
}

t.test('on macOS, a durable write resolves only after an fdatasync that follows it', async t => {
  const program = `
    import fs from 'node:fs'
    Object.defineProperty(process, 'platform', { value: 'darwin' })
    for (const name of ['write', 'writev', 'fdatasync']) {
      const real = fs[name]
      fs[name] = (...args) => {
        const done = args.pop()
        real(...args, (...result) => { console.log(name); done(...result) })
      }
    }
    const { realDisk } = await import(process.argv[1])
    const file = await realDisk.open(process.argv[2], { create: true })
    const bytes = Buffer.alloc(10)
    await file.writeDurably([bytes], 0)
    console.log('vote')
    await file.appendDurably([bytes, bytes], 10, true)
    console.log('leader')
    await file.appendDurably([bytes], 30)
    console.log('follower')`
  const module = new URL('../../src/platform/real/realDisk.js', import.meta.url).href
  const args = ['--input-type=module', '-e', program, module, join(t.testdir(), 'log')]
  t.equal(
    execFileSync(process.execPath, args, { encoding: 'utf8' }).trim().replaceAll('\n', ' '),
    'write fdatasync vote writev fdatasync leader write fdatasync follower'
  )
})

t.test('zeros that are written meanwhile do not take the error of an append', async t => {
  const file = await realDisk.open(join(t.testdir(), 'log'), { create: true })
  // The writeback fails while both writes are in progress. Linux tells each open file once.
  const waiting: { descriptor: number; length: number; done: Done }[] = []
  replace(
    t,
    fs,
    'write',
    (descriptor: number, ...[, , length, , done]: [0, 0, number, 0, Done]) => {
      if (waiting.push({ descriptor, length, done }) < 2) return
      const told = new Set<number>()
      for (const write of waiting.sort((a, b) => b.length - a.length)) {
        write.done(told.has(write.descriptor) ? null : failure('EIO'), write.length)
        told.add(write.descriptor)
      }
    }
  )
  await Promise.all([
    t.rejects(file.appendDurably([Buffer.alloc(4096)], 4096, true), { code: 'EIO' }),
    t.rejects(file.appendDurably(BYTES, 0, true), { code: 'EIO' })
  ])
  await file.close()
})

t.test('without free descriptors, concurrent durable writes take turns', async t => {
  const path = join(t.testdir(), 'log')
  const file = await realDisk.open(path, { create: true })
  await file.writeDurably(BYTES, 0)
  replace(t, fs, 'open', (_path: string, _flags: number, done: Done) => done(failure('EMFILE')))
  await Promise.all([5, 10, 15].map(at => file.writeDurably(BYTES, at)))
  await file.close()
  t.equal((await realDisk.readFile(path)).toString(), 'entry'.repeat(4))
})

t.test('the size of a transfer does not count as the size of a block', ONLY_LINUX, async t => {
  const directory = t.testdir()
  const blockBytes = Number(execFileSync('stat', ['-f', '-c', '%S', directory]))
  // These are the figures of virtiofs, from a Node.js that does not report `frsize`.
  const stats = { bsize: 256 * blockBytes, blocks: 100, bfree: 40, bavail: 40, files: 0 }
  replace(t, fs.promises, 'statfs', async () => stats)
  const expected = { totalBytes: 100 * blockBytes, freeBytes: 40 * blockBytes }
  t.strictSame(await realDisk.space(directory), expected)
})
