// tier: thorough (waits for elections in real time)
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { decodeManifest, movedPartName } from '../../../src/raft/index.ts'
import { MOVED_DIRECTORY } from '../../../src/store/moved/movedFiles.ts'
import { Group, type Member, until } from '../group.ts'
import { message, send } from '../helpers.ts'
import { moveAll } from './helpers.ts'

const KEEPS_ALL = { fileReservedMs: 3_600_000, cleanFileForcibly: false }

/** Sends payments among other messages, and moves them. Resolves to their positions. */
async function movePayments(group: Group): Promise<number[]> {
  const { store } = await group.leader()
  const positions: number[] = []
  for (let n = 0; n < 10; n++) {
    positions.push((await send(store, message('Payments', 0, `payment ${n}`))).physicalOffset)
    await group.send(20)
  }
  await group.send(70)
  await moveAll(store, { Payments: { 0: 0 } })
  return positions
}

function messagesAt({ store }: Member, positions: readonly number[]) {
  return Promise.all(positions.map(position => store.lookups.messageAt(position)))
}

for (const [what, lost] of [
  ['was down', null],
  ['was wiped', ''],
  ['was down and lost its state', 'state']
] as const)
  t.test(`a member that ${what} gets the moved messages with its snapshot`, async t => {
    const group = await Group.of(t, KEEPS_ALL)
    const leader = await group.leader()
    const positions = await movePayments(group)
    await group.level()
    const away = group.members.find(member => member !== leader)!
    await away.stop()
    if (lost !== null) await rm(join(away.directory, lost), { recursive: true })
    positions.push(...(await movePayments(group)))
    await away.start()
    await until('the snapshot is installed', () => away.said('is installed'))
    await group.level()
    const expected = await messagesAt(leader, positions)
    t.match(expected.map(String), Array(20).fill(/payment/))
    t.strictSame(await messagesAt(away, positions), expected)
  })

t.test('a backup reads the files that its manifest lists', async t => {
  const group = await Group.of(t, KEEPS_ALL)
  const { store, directory } = await group.leader()
  await movePayments(group)
  const { snapshotId, moved = [] } = decodeManifest(await store.raft.snapshotForBackup())!
  t.equal(moved.length, store.tables.kept.segments.length)
  for (const { name, bytes, crc } of moved) {
    const file = await readFile(join(directory, MOVED_DIRECTORY, name))
    const range = { snapshotId, name: movedPartName(name), offset: 0, length: bytes + 1 }
    t.strictSame([await store.raft.readForBackup(range), crc], [file, file.readUInt32BE(bytes - 4)])
  }
})
