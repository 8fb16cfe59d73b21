// tier: thorough (restarts a store on a real disk)
/** A single broker, whose files of moved messages no peer can repair (R-S7). */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { MOVED_DIRECTORY } from '../../../src/store/moved/movedFiles.ts'
import { names, readAll } from '../../tiered/onCluster.ts'
import { message, openReal, pull, send } from '../helpers.ts'
import { moveAll } from './helpers.ts'

const COUNT = 300

/** Changes the first file, which has about 250 payments. Returns its new bytes; null deletes it. */
type Damage = (file: Buffer) => Buffer | null

const flipAt = (file: Buffer, at: number): Buffer => file.fill(file[at]! ^ 1, at, at + 1)
const CASES: [string, Damage, minLost: number, maxLost: number][] = [
  ['a block', file => flipAt(file, 100_000), 1, 8],
  ['the directory', file => flipAt(file, file.lastIndexOf('{"windows"') - 20), 0, 0],
  ['the table of contents', file => flipAt(file, file.length - 20), 0, 0],
  ['the end', file => file.subarray(0, -40_000), 8, 10],
  ['the whole file', () => null, 200, 260]
]

for (const [what, damage, minLost, maxLost] of CASES)
  t.test(`a write-off after the loss of ${what} reports exactly what consumers skip`, async t => {
    const directory = t.testdir()
    let store = await openReal(directory)
    t.teardown(() => store.stop())
    const all = names('P', 0, COUNT)
    for (let at = 0; at < COUNT; at += 10)
      await Promise.all(
        all.slice(at, at + 10).map(body => send(store, message('P', 0, body.padEnd(4_000))))
      )
    await moveAll(store, { P: { 0: 0 } })
    await store.stop()
    const [name] = await readdir(join(directory, MOVED_DIRECTORY))
    const path = join(directory, MOVED_DIRECTORY, name!)
    const bytes = damage(await readFile(path))
    await (bytes === null ? rm(path) : writeFile(path, bytes))
    store = await openReal(directory)
    const pulls = all.map(async (_, offset) => await pull(store, { topic: 'P', offset }))
    await Promise.allSettled(pulls)
    const [file] = store.writeOffs.lackingFiles()
    t.equal(file?.name, name)
    await store.writeOffs.writeOffFile(file!, plan =>
      store.losses.execute(plan.command, plan.losses)
    )
    t.strictSame(store.writeOffs.lackingFiles(), [])
    const left = await readAll(store, 'P')
    const lost = COUNT - left.length
    t.ok(lost >= minLost && lost <= maxLost, `${lost} are lost`)
    t.strictSame(
      left,
      all.filter(body => left.includes(body))
    )
    t.equal(store.losses.of('damaged')?.total ?? 0, lost)
  })
