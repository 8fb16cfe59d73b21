// tier: default; needs: disk
/** Runs the chart's start script with stub programs that print their input file. */
import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { parsePropertiesFile } from '../../../src/protocol/index.ts'
import { parseProxySettings } from '../../../src/proxy/index.ts'

/** Has every character that a shell, JSON or a properties file would take for its own. */
const ODD = 'a "b" \\c $d \'e\' `f` #g=h&%s'
const directory = t.testdir({
  'variables.sh': `group=mq leader=mq.svc external=false domain= join=true secret_keys='one two'
    founders='n0-mq-0.mq-members:40911;n1-mq-1.mq-members:40911;'`,
  'broker.conf': 'one=plain',
  'rmq-proxy.json': '{"grpcServerPort":1}',
  'ca.crt': 'of the API',
  'own.crt': 'of S3',
  tmp: {}
})
for (const name of ['mqbroker', 'mqproxy']) {
  writeFileSync(`${directory}/${name}`, '#!/bin/sh\ncat "$2"\n')
  chmodSync(`${directory}/${name}`, 0o755)
}
const script = readFileSync('deploy/kubernetes/ledgermq/files/start.sh', 'utf8')
  .replaceAll('/tmp/', 'tmp/')
  .replaceAll('/etc/ledgermq/', './')
  .replaceAll('/var/run/secrets/kubernetes.io/serviceaccount/', './')

function start(part: string, given: Record<string, string> = {}) {
  const env = {
    PATH: `.:${process.env['PATH']}`,
    HOSTNAME: 'mq-1',
    POD_IP: '10.0.0.1',
    INNER_USER: 'inner',
    INNER_PASSWORD: `${ODD}\n`,
    SETTING_0: ODD,
    SETTING_1: 'second',
    ...given
  }
  return spawnSync('sh', ['-c', script, 'sh', part], { cwd: directory, env, encoding: 'utf8' })
}

t.test('values of Secrets reach the servers as they are, without a last line break', async t => {
  const account = { accessKey: 'inner', secretKey: ODD }
  const { entries } = parsePropertiesFile(start('broker').stdout)
  t.strictSame(JSON.parse(entries.get('innerClientAuthenticationCredentials')!), account)
  t.strictSame([entries.get('one'), entries.get('two')], [ODD, 'second'])
  t.hasStrict(parseProxySettings(start('proxy').stdout).settings, {
    innerClientAuthenticationCredentials: account,
    grpcServerPort: 1
  })
})

t.test('a value that would not arrive as it is ends the start', async t => {
  for (const value of ['', 'one\ntwo=2', 'pässword'])
    t.match(start('broker', { SETTING_1: value }), { status: 1, stderr: /SETTING_1 must hold/ })
})

t.test(
  'a pod that restarts during an upgrade keeps the secret keys of its own revision',
  async t => {
    const { entries } = parsePropertiesFile(start('broker', { SETTING_KEYS: 'two' }).stdout)
    t.strictSame([entries.get('one'), entries.get('two')], ['plain', ODD])
  }
)

t.test('a pod beyond the founders names only itself', async t => {
  const { entries } = parsePropertiesFile(start('broker', { HOSTNAME: 'mq-11' }).stdout)
  t.equal(entries.get('dLegerPeers'), 'n11-mq-11.mq-members:40911')
})

t.test("an authority of extraEnv joins the API's", async t => {
  t.equal(start('broker', { NODE_EXTRA_CA_CERTS: 'own.crt' }).status, 0)
  t.equal(readFileSync(`${directory}/tmp/authorities.crt`, 'utf8'), 'of the API\nof S3')
})
