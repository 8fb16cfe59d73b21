// tier: default; needs: disk
/** Properties of the shipped files that no suite can observe without Docker or systemd. */
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'

t.test('compose.yml publishes its ports on the loopback only', async t => {
  const { services } = parse(readFileSync('compose.yml', 'utf8'), { merge: true })
  const ports = Object.values<{ ports?: string[] }>(services).flatMap(({ ports = [] }) => ports)
  t.ok(ports.length > 0)
  for (const port of ports) t.match(port, /^127\.0\.0\.1:\d+:\d+$/)
})

t.test("an OOM kill of the broker does not stop its supervisor's unit", async t => {
  t.match(readFileSync('deploy/systemd/ledgermq-broker.service', 'utf8'), /^OOMPolicy=continue$/m)
})

t.test('in a package that was installed without its build, build.sh names the remedy', async t => {
  const home = t.testdir()
  for (const part of ['bin', 'scripts/build.sh', 'package.json'])
    cpSync(part, join(home, part), { recursive: true })
  t.match(spawnSync(join(home, 'scripts/build.sh'), { encoding: 'utf8' }), {
    status: 1,
    stderr: /without --ignore-scripts/
  })
})
