// tier: default
/** The directories that `mqadmin init` of a release wrote can still be changed with it. */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { initCluster } from '../../../src/admin/init/initCluster.ts'
import { machineFiles } from '../../../src/admin/init/templates.ts'
import { platform } from '../../broker/helpers.ts'
import { FOLDER, unpacked } from './archives.ts'

const SECRETS = ['authorities/servers/ca.key', 'authorities/members/broker-a/ca.key']

const settingsIn = (text: string): string[] => text.match(/^[^#\n].*/gm) ?? []

const names = readdirSync(FOLDER).filter(name => name.endsWith('-init.tgz'))
t.ok(names.length > 0, 'there is an archive')

for (const name of names)
  t.test(`${name}: a machine is replaced, and secrets and authorities stay`, async t => {
    const directory = join(unpacked(name.replace('.tgz', '')), 'prod')
    const read = (path: string): string => readFileSync(join(directory, path), 'utf8')
    const { passwords, secretsKey } = JSON.parse(read('cluster.json'))
    const keys = SECRETS.map(read)
    // The first machine runs a name server, so most files change.
    const addresses = ['10.0.0.14', '10.0.0.12', '10.0.0.13']
    const { layout, machines, warnings } = await initCluster(platform, {
      directory,
      machines: addresses
    })
    t.strictSame(warnings, [])
    t.has(layout, { passwords, secretsKey, gateways: ['proxy', 'mqtt', 'amqp'] })
    t.strictSame(SECRETS.map(read), keys)
    t.strictSame(
      machines.map(({ address }) => address),
      addresses
    )
    for (const machine of machines) {
      // `init` takes a line that differs from today's template for an edit, and keeps it. So a
      // change of the templates fails here until it also updates the directories of releases.
      for (const [path, text] of machineFiles(layout, machine, join(directory, machine.folder)))
        t.strictSame(settingsIn(read(join(machine.folder, path))), settingsIn(text), path)
    }
  })

for (const name of names)
  t.test(`${name}: a run without changes makes conf/environment fit for a shell`, async t => {
    const directory = join(unpacked(name.replace('.tgz', '')), 'prod')
    const { machines, written, warnings } = await initCluster(platform, { directory })
    t.strictSame(warnings, [])
    t.strictSame(
      written.filter(path => !path.endsWith('/conf/environment')),
      [],
      'no other file changes'
    )
    for (const { folder } of machines) {
      const script = 'set -e; . ./conf/environment; printf %s "$NAMESRV_ADDR"'
      const value = execFileSync('sh', ['-c', script], { cwd: join(directory, folder) })
      t.equal(String(value), '10.0.0.11:9876,10.0.0.12:9876', folder)
    }
    t.strictSame((await initCluster(platform, { directory })).written, [])
  })

for (const name of names)
  t.test(`${name}: a rotation and a second group reach every line`, async t => {
    const directory = join(unpacked(name.replace('.tgz', '')), 'prod')
    const request = { directory, rotation: 'begin', groupCount: 2 } as const
    const { layout, machines, warnings } = await initCluster(platform, request)
    t.strictSame(warnings, [])
    t.ok(layout.serverPasswords?.['proxy-1'], 'each server has its own account')
    for (const machine of machines)
      for (const [path, text] of machineFiles(layout, machine, '')) {
        const written = readFileSync(join(directory, machine.folder, path), 'utf8')
        t.strictSame(settingsIn(written), settingsIn(text), path)
      }
  })
