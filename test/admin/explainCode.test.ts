// tier: default
import t from 'tap'
import { logCodes } from '../../src/admin/codes/index.ts'
import { runMqadmin } from '../../src/admin/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'

const platform = createRealPlatform()
const [code, entry] = Object.entries(logCodes)[0]!

async function explain(...words: string[]): Promise<{ status: number; out: string; err: string }> {
  const out: string[] = []
  const err: string[] = []
  const status = await runMqadmin(['explainCode', ...words], {
    platform,
    env: {},
    stdout: text => out.push(text),
    stderr: text => err.push(text)
  })
  return { status, out: out.join(''), err: err.join('') }
}

t.test('explainCode prints the level, summary and remedy without a cluster', async t => {
  const out = `${code} (${entry.level.toUpperCase()}): ${entry.summary}\nRemedy: ${entry.remedy}\n`
  for (const given of [code, `${code.toLowerCase()}:`, code.slice('LMQ'.length)])
    t.strictSame(await explain(given), { status: 0, out, err: '' }, given)
  t.strictSame(JSON.parse((await explain(code, '--format', 'json')).out), [{ code, ...entry }])
})

t.test('explainCode rejects an unknown or missing code', async t => {
  for (const given of ['LMQ0000', 'constructor'])
    t.match(await explain(given), { status: 1, out: /^$/, err: `${given} is not a log code` })
  t.match(await explain(), { status: 1, err: /specify the code/ })
})
