// tier: default
import { spawnSync } from 'node:child_process'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { CALLS, excesses, rises, VOLUMES } from '../../bench/counts/compare.ts'
import { oversizes } from '../../bench/counts/release.ts'

const plain = {
  brokerCalls: 500,
  clientCalls: 200,
  requests: 1,
  logEntries: 0.02,
  logBytes: 400,
  readBytes: 5_000
}

t.test('calls may fall, but not exceed those of the release', async t => {
  for (const name of CALLS) {
    const adding = (more: number) =>
      excesses({ plain }, { plain: { ...plain, [name]: plain[name] + more } })
    t.strictSame([...adding(0), ...adding(-0.5)], [])
    t.match(adding(0.1), [`plain: ${plain[name] + 0.1} ${name}`])
  }
  t.equal(excesses({ plain }, {}).length, 1)
})

t.test('the bundle of the client may not grow', async t => {
  const release = { clientBytes: 500 }
  t.strictSame(oversizes(release, { clientBytes: 500 }), [])
  t.equal(oversizes(release, { clientBytes: 501 }).length, 1)
})

t.test('each volume may fall, or rise by 3 %', async t => {
  for (const figure of VOLUMES) {
    const times = (factor: number): string =>
      rises({ plain }, { plain: { ...plain, [figure]: plain[figure] * factor } }).join()
    t.equal(times(1.029), '')
    t.equal(times(0.5), '')
    t.match(times(1.031), `plain: ${figure} rose from ${plain[figure]} to `)
  }
})

t.test('the limits of a version cannot be recorded again', async t => {
  const version = JSON.stringify({ version: '1.0.0' })
  const cwd = t.testdir({ 'package.json': version, bench: { counts: { 'release.json': version } } })
  const program = fileURLToPath(new URL('../../bench/counts/main.js', import.meta.url))
  t.match(spawnSync(process.execPath, [program, '--write'], { cwd, encoding: 'utf8' }), {
    status: 2,
    stderr: '--write needs a new version'
  })
})
