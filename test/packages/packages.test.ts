// tier: thorough (runs other programs); needs: npm, tar
import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'
import { RELEASE_FILE, type Release } from '../../bench/counts/release.ts'
import { compile, installPacked, link } from './install.ts'

const TSC = resolve('node_modules/typescript/bin/tsc')
// Six programs and three compilers; a busy machine takes its time to start each.
const LIMIT_MS = 900_000
t.setTimeout(LIMIT_MS)

t.test(
  'the packages, installed from their files in an empty project',
  { timeout: LIMIT_MS },
  async t => {
    const project = installPacked()
    t.teardown(() => rmSync(project, { recursive: true }))
    const run = (program: string): string =>
      execFileSync(process.execPath, [program], { cwd: project, encoding: 'utf8' })

    t.test('work with import and with require', async t => {
      t.equal(run('program.mjs'), '{"hello":"world"}\n')
      t.equal(run('program.cjs'), '{"hello":"world"}\n')
    })

    t.test('have types that need no others', async t => {
      const bare = { types: [], lib: ['es2022'] }
      t.equal(compile(project, TSC, 'node', { module: 'nodenext', ...bare }), '')
      const bundler = { module: 'esnext', moduleResolution: 'bundler', types: [] }
      t.equal(compile(project, TSC, 'bundler', bundler), '')
      link(project, '@types/node')
      t.equal(compile(project, TSC, 'typed', { module: 'nodenext', types: ['node'] }), '')
    })

    t.test('the plugins find the client and their framework', async t => {
      t.equal(run('plugins.mjs'), 'function LedgerMQServer\n')
      const options = { module: 'nodenext', types: ['node'], skipLibCheck: true }
      t.equal(compile(project, TSC, 'plugins', options, 'plugins.mts'), '')
    })

    t.test(
      "the controller on the NestJS package's page compiles as Nest's projects do",
      async t => {
        const page = readFileSync('packages/nestjs/README.md', 'utf8')
        const controller = page.split(/^```.*$/m).find(text => text.includes('@Controller'))!
        writeFileSync(join(project, 'controller.mts'), controller)
        link(project, '@nestjs/common')
        const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true }
        const options = { module: 'nodenext', types: ['node'], skipLibCheck: true, ...decorators }
        t.equal(compile(project, TSC, 'controller', options, 'controller.mts'), '')
      }
    )

    t.test(
      'the client is no larger than the last release, and the programs of the server are there',
      async t => {
        const client = join(project, 'node_modules/ledgermq-client')
        const { clientBytes } = JSON.parse(readFileSync(RELEASE_FILE, 'utf8')) as Release
        t.ok(statSync(join(client, 'bundle.js')).size <= clientBytes)
        const help = execFileSync(join(project, 'node_modules/ledgermq/bin/mqadmin'), ['help'], {
          encoding: 'utf8'
        })
        t.match(help, /updateTopic/)
      }
    )
  }
)
