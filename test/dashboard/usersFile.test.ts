// tier: fast
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { ConsoleAccounts } from '../../src/dashboard/access/accounts.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { SAVED, UNREADABLE, withGbk } from '../helpers/savedFiles.ts'

const { clock, disk } = createRealPlatform()
const file = `${t.testdir()}/users.properties`
const ADMIN = { name: '管理员', secret: 'a#密码', role: 'admin' }
const TEXT = '管理员=a#密码,1\nreader=other\n'

function open(bytes: Buffer | string, logger = silentLogger): ConsoleAccounts {
  writeFileSync(file, bytes)
  return new ConsoleAccounts(clock, disk, file, logger)
}

t.test('the users file gives the same accounts however it is saved or typed', async t => {
  for (const [way, save] of Object.entries(SAVED))
    t.strictSame(await open(save(TEXT)).find(ADMIN.name), ADMIN, way)
  t.strictSame(await open(withGbk('# §\n 管理员 = a#密码,1  # §\n')).find(ADMIN.name), ADMIN)
})

t.test('a line that would give another password or role stops the start', async t => {
  for (const [way, save] of Object.entries(UNREADABLE))
    await t.rejects(open(save(TEXT)).check(), { message: /line \d: .*UTF-16/ }, way)
  for (const [line, message] of [
    ['admin＝hunter2,1', /line 2: replace the full-width or typographic ＝ with its ASCII form$/],
    ['admin=hunter2，1', /admin: .*ASCII comma/],
    ['admin=hunter2, 1', /admin: .*without spaces/],
    ['admin="hunter2",1', /admin: .*quotes/],
    ['admin="hunter2"', /line 2: admin: remove the quotes/],
    ['admin=§,1', /line 2: .*not UTF-8/]
  ] as const)
    await t.rejects(open(withGbk(`reader=other\n${line}`)).check(), { message }, line)
})

t.test('a running console ignores only the invalid line, and logs it', async t => {
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) }
  const accounts = open(`${TEXT}third="quoted"\n`, logger)
  t.strictSame(await accounts.find(ADMIN.name), ADMIN)
  t.equal(await accounts.find('third'), null)
  t.match(warnings, [/^LMQ7050/])
})
