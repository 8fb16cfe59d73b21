// tier: thorough (takes seconds)
import { cp, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { moveStore } from '../../../src/broker/features/cluster/slaves/quarantine.ts'
import { STORE_COMMANDS } from '../../../src/launch/commands/storeCommands.ts'
import { createRealPlatform } from '../../../src/platform/index.ts'
import { MOVED_DIRECTORY } from '../../../src/store/moved/movedFiles.ts'
import { moveAll } from './helpers.ts'
import { flipByte, movedPaths, openSmall, payments, sendPayments } from './stores.ts'

const platform = createRealPlatform()
const NEW_GROUP = ['-i', 'n0', '-a', '127.0.0.1:1']
const root = t.testdir()
const original = join(root, 'original')
const store = await openSmall(original)
const sent = await sendPayments(store, 24)
await moveAll(store, { Payments: { '*': 0 } })
await store.stop()

async function copy(t: Test): Promise<string> {
  const directory = t.testdir()
  await cp(original, directory, { recursive: true })
  return directory
}

async function mqadmin(...argv: string[]): Promise<{ status: number; text: string }> {
  let text = ''
  const stdout = (more: string): void => {
    text += more
  }
  const io = { stdout, stderr: stdout, env: {}, platform }
  return { status: await runMqadmin(argv, io, STORE_COMMANDS), text }
}

async function paymentsIn(directory: string): Promise<string[]> {
  const opened = await openSmall(directory)
  return await payments(opened).finally(() => opened.stop())
}

t.test('checkStore counts the files, and leaves them as they are', async t => {
  const directory = await copy(t)
  await writeFile(`${(await movedPaths(directory))[0]}.unfinished`, 'half')
  const before = await movedPaths(directory)
  const text = /moved messages: 3 files in raft\/moved, \d+ bytes\n.*The store is intact/s
  t.match(await mqadmin('checkStore', '-p', directory), { status: 0, text })
  t.strictSame(await movedPaths(directory), before)
})

t.test('checkStore and raftRestore name a missing and a damaged file', async t => {
  const directory = await copy(t)
  const [missing, damaged, intact] = (await movedPaths(directory)) as [string, string, string]
  await rm(missing)
  await flipByte(damaged, 100)
  const checked = await mqadmin('checkStore', '-p', directory)
  t.match(checked, { status: 1, text: 'The store is DAMAGED' })
  for (const { text } of [checked, await mqadmin('raftRestore', '-p', directory, ...NEW_GROUP)]) {
    t.match(text, `${basename(missing)} is missing`)
    t.match(text, `${basename(damaged)} has a damaged checksum`)
    t.notMatch(text, basename(intact))
  }
})

t.test('a rebuild that would need the trimmed log changes nothing', async t => {
  const directory = await copy(t)
  t.match(await mqadmin('checkStore', '-p', directory, '-r', '-a'), { status: 1 })
  t.match(await mqadmin('checkStore', '-p', directory, '-r'), { status: 0 })
  t.strictSame(await paymentsIn(directory), sent)
})

t.test('a new group from one store has its moved messages', async t => {
  const directory = await copy(t)
  t.match(await mqadmin('raftRestore', '-p', directory, ...NEW_GROUP, '-y'), { status: 0 })
  t.strictSame(await paymentsIn(directory), sent)
})

t.test('a new group drops the file of a segment whose entries it discards', async t => {
  const directory = t.testdir()
  const untrimmed = await openSmall(directory)
  await sendPayments(untrimmed, 24)
  await untrimmed.stop()
  // As after a crash between a move and its trim.
  await cp(join(original, MOVED_DIRECTORY), join(directory, MOVED_DIRECTORY), { recursive: true })
  await rm(join(directory, 'state'), { recursive: true })
  await flipByte(join(directory, 'raft/data/00000000000000065536'), 25_000)
  const [first] = await movedPaths(directory)
  t.match(await mqadmin('raftRestore', '-p', directory, ...NEW_GROUP, '-g', '-y'), { status: 0 })
  t.strictSame(await movedPaths(directory), [first])
})

t.test('a quarantined store takes its moved messages along', async t => {
  const directory = await copy(t)
  const quarantine = join(directory, 'ahead-1')
  await moveStore(platform.disk, directory, quarantine)
  t.notOk(await platform.disk.exists(join(directory, MOVED_DIRECTORY)))
  t.strictSame(await paymentsIn(quarantine), sent)
})
