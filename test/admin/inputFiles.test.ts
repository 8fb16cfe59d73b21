// tier: fast
import { writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import t from 'tap'
import { currentCluster } from '../../src/admin/cli/contexts.ts'
import { readToolCredentials } from '../../src/admin/cli/credentials.ts'
import { readJsonText, readLines, readSecret } from '../../src/admin/cli/input.ts'
import type { CommandIo } from '../../src/admin/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { GBK, SAVED, UNREADABLE, withGbk } from '../helpers/savedFiles.ts'

const home = t.testdir({ conf: {} })
const file = `${home}/conf/tools.yml`
const warnings: string[] = []
const io: CommandIo = {
  platform: createRealPlatform(),
  env: { ROCKETMQ_HOME: home },
  stdout: () => {},
  stderr: text => void warnings.push(text)
}

/** Returns a function that saves bytes as the file, and then reads it. */
function reader<T>(read: () => Promise<T>): (bytes: Buffer | string) => Promise<T> {
  return bytes => {
    writeFileSync(file, bytes)
    return read()
  }
}

t.test('tools.yml gives the same account however it is saved', async t => {
  const read = reader(() => readToolCredentials(io))
  const text = 'accessKey: operator\nsecretKey: "密码 1"\n'
  const account = { accessKey: 'operator', secretKey: '密码 1' }
  for (const [way, save] of Object.entries(SAVED))
    t.strictSame(await read(save(text)), account, way)
  t.strictSame(await read(withGbk(`# §\n${text}`)), account)
  for (const [bytes, cause] of [
    [UNREADABLE['UTF-16LE without a mark'](text), /line 1: .*UTF-16/],
    [withGbk(text.replace('密码', '§')), /line 2: .*not UTF-8/],
    [text.replace('secretKey', 'secretkey'), /line 2: .*write secretKey/],
    [text.replace(': ', '：'), /line 1: .*full-width/]
  ] as const) {
    t.strictSame(await read(bytes), {})
    t.match(warnings.pop(), cause)
  }
})

t.test('a password file gives its first line, with its spaces and quotes', async t => {
  const read = reader(() => readSecret(io, null, file))
  const password = ' "密码" #1'
  for (const [way, save] of Object.entries(SAVED)) {
    const bytes = save(`\n${password}\nmore\n`)
    t.equal(await read(bytes), password, way)
    const stdin = Readable.from(Array.from(bytes, byte => Buffer.of(byte)))
    t.equal(await readSecret({ ...io, stdin }, '-'), password, `${way}, byte by byte`)
  }
  await t.rejects(read(withGbk('§\n')), { message: /line 1: .*not UTF-8/ })
  await t.rejects(read(UNREADABLE['UTF-16LE without a mark']('abc\n')), { message: /UTF-16/ })
  await t.rejects(read(SAVED['UTF-8 with a mark']('\n')), { message: /is empty/ })
})

t.test('a JSON file gives the same text however it is saved', async t => {
  const read = reader(async () => JSON.parse(await readJsonText(io, file)))
  const text = '[\n{"name": "甲，乙"}]\n'
  for (const [way, save] of Object.entries(SAVED))
    t.strictSame(await read(save(text)), JSON.parse(text), way)
  await t.rejects(read(withGbk(text.replace('甲', '§'))), { message: /line 2: .*not UTF-8/ })
  await t.rejects(read(text.replace(':', '：')), { message: /line 2: .*full-width/ })
})

t.test('a file of contexts keeps its account and TLS, or is rejected', async t => {
  const read = reader(() => currentCluster(io, file))
  const prod = { nameServers: 'a:1', accessKey: 'operator', tls: { trustCertPath: '/证书' } }
  const text = JSON.stringify({ selected: 'prod', clusters: { prod } }, null, 2)
  for (const [way, save] of Object.entries(SAVED)) t.hasStrict(await read(save(text)), prod, way)
  for (const [from, to, message] of [
    ['"tls"', '"TLS"', /context prod: TLS is not a key: write tls/],
    ['trustCertPath', 'trustedCertPath', /write trustCertPath/],
    ['accessKey', 'access_key', /write accessKey/],
    ['证书', '§', /line 8: .*not UTF-8/]
  ] as const)
    await t.rejects(read(withGbk(text.replace(from, to))), { message }, to)
})

t.test('the lines of a file of bodies keep their bytes', async t => {
  const read = reader(async () => {
    const lines: Buffer[] = []
    for await (const line of readLines(io, file)) lines.push(line)
    return lines
  })
  t.strictSame(await read(withGbk('§\r\n\r\n a \n§')), [GBK, Buffer.from(' a '), GBK])
  await t.rejects(read(SAVED['UTF-16LE with a mark']('a\nb\n')), { message: /UTF-16.*--whole/ })
})
