// tier: default; needs: root, disk
import fs from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { describeError } from '../../src/launch/startup/lifetime.ts'
import { recordSettingOrigin } from '../../src/launch/startup/settingOrigins.ts'
import { keepingOwner } from '../../src/platform/index.ts'

const SERVICE = 1234
const asRoot = () => ({ skip: process.getuid?.() !== 0 && 'needs root' })

const uid = (...path: string[]): number => fs.lstatSync(join(...path)).uid

function write(store: string): void {
  fs.mkdirSync(join(store, 'raft'), { recursive: true })
  fs.writeFileSync(join(store, 'raft/hardstate'), '')
}

t.test('a new store goes to the owner of its parent, also after a failure', asRoot(), async t => {
  const top = t.testdir({ home: {}, outside: '' })
  const home = join(top, 'home')
  fs.chownSync(home, SERVICE, SERVICE)
  const store = join(home, 'new/store')
  const work = async (): Promise<void> => {
    write(store)
    fs.symlinkSync(join(top, 'outside'), join(store, 'link'))
    throw new Error('interrupted')
  }
  await t.rejects(keepingOwner(store, true, work), /interrupted/)
  t.strictSame([uid(home, 'new'), uid(store), uid(store, 'raft/hardstate')], Array(3).fill(SERVICE))
  t.equal(uid(top, 'outside'), 0)
})

t.test('an existing store keeps its own owner', asRoot(), async t => {
  const home = t.testdir({ ofRoot: {}, ofService: {} })
  fs.chownSync(home, 999, 999)
  fs.chownSync(join(home, 'ofService'), SERVICE, SERVICE)
  for (const name of ['ofRoot', 'ofService'])
    await keepingOwner(join(home, name), false, async () => write(join(home, name)))
  t.strictSame([uid(home, 'ofRoot/raft'), uid(home, 'ofService/raft/hardstate')], [0, SERVICE])
})

t.test('a store that may not be opened gets chown as advice, not another directory', async t => {
  recordSettingOrigin('storePathRootDir', '/var/lib/some/store')
  const path = '/var/lib/some/store/raft'
  const text = describeError(Object.assign(new Error(), { code: 'EACCES', path }))
  t.match(text, /chown -R \d+:\d+ \/var\/lib\/some\/store"/)
  t.notMatch(text, 'another')
})
