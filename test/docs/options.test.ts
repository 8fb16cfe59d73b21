// tier: default
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { KNOWN } from '../../src/client/mq/optionNames.ts'
import * as admin from '../../src/client/package/admin.ts'
import * as main from '../../src/client/package/main.ts'
import * as rocketmq from '../../src/client/package/rocketmq.ts'

const GUIDE = 'docs/guides/node'
const read = (path: string): string => readFileSync(path, 'utf8')
const filesIn = (folder: string, ending: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith(ending))
    .map(name => read(`${folder}/${name}`))
const found = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, name]) => name!)
/** Words in code spans, outside of examples. */
const described = new Set(
  filesIn(GUIDE, '.md').flatMap(page =>
    found(page.replace(/^```[\s\S]*?^```/gm, ''), /`([^`\n]+)`/g).flatMap(span => span.split(/\W+/))
  )
)

t.test('the page of options lists exactly those that each call accepts', async t => {
  const sections = read(`${GUIDE}/options.md`).split(/^## /m)
  for (const [call, known] of Object.entries(KNOWN)) {
    const listed = sections
      .filter(section => section.split('\n')[0]!.split(', ').includes(call))
      .flatMap(section => found(section, /^\| (`[^|]+)\|/gm))
      .flatMap(cell => found(cell, /`(\w+)`/g))
    const current = Object.entries(known).flatMap(([name, use]) => (use === true ? name : []))
    t.strictSame(listed.sort(), current.sort(), call)
  }
})

t.test('the guide names each member of the option types that the package exports', async t => {
  const exported = filesIn('src/client/package', '.ts').join() + read('src/testing/index.ts')
  const sources = ['client', 'testing', 'platform/tls'].flatMap(at => filesIn(`src/${at}`, '.ts'))
  const types =
    /^export interface (\w*(?:Options|Features|Files)|Interval|(?:Next)?Message)\b.*?(?:^|\{)\}/gms
  const options = [...sources.join('\n').matchAll(types)]
    .filter(([, name]) => new RegExp(`\\b${name}\\b`).test(exported))
    .map(([text]) => text.replace(/@internal.*?\*\/\n.*?\n/gs, ''))
    .flatMap(text => found(text, /^ {2}(?:readonly )?(\w+)\??:/gm))
  t.ok(options.includes('messagesPerCall') && options.includes('jitter'), 'the scan finds them')
  t.strictSame(
    options.filter(name => !described.has(name)),
    []
  )
})

t.test('the package exports no function or class that the guide does not name', async t => {
  t.strictSame(
    Object.keys({ ...main, ...rocketmq, ...admin }).filter(name => !described.has(name)),
    []
  )
})
