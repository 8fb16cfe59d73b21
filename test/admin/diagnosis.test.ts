// tier: default
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { Readable } from 'node:stream'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { LiveConfig, openBroker } from '../../src/broker/index.ts'
import { openDashboard } from '../../src/dashboard/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { NameServer, NamesrvConfig } from '../../src/namesrv/index.ts'
import {
  createRealPlatform,
  silentLogger,
  TLS_DEFAULTS,
  type TlsSettings
} from '../../src/platform/index.ts'
import { type CertificateOptions, makeCertificate } from '../../src/platform/tls/certificate.ts'
import { eventually } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'

const ADMIN = { accessKey: 'admin', secretKey: 'secret of admin' }
const ACCOUNTS = {
  initAuthenticationUser: JSON.stringify({ username: 'admin', password: ADMIN.secretKey }),
  innerClientAuthenticationCredentials: '{"accessKey":"inner","secretKey":"secret of inner"}'
}
const OUTAGE = /reachable|no response|not respond|mqnamesrv|mqbroker/

const files = t.testdir()
const file = (name: string): string => join(files, name)
async function certify(name: string, options: CertificateOptions): Promise<string> {
  const { key, cert } = await makeCertificate({ name, ...options })
  writeFileSync(file(`${name}.key`), key)
  writeFileSync(file(`${name}.pem`), cert)
  return key
}
const issuer = { name: 'ca', key: await certify('ca', { isAuthority: true }) }
await Promise.all([
  certify('valid', { issuer }),
  certify('expired', { issuer, days: -0.5 }),
  certify('other', { isAuthority: true })
])

function filesOf(name: string, trusted = 'ca') {
  const [keyPath, certPath] = [file(`${name}.key`), file(`${name}.pem`)]
  const trustCertPath = file(`${trusted}.pem`)
  return { keyPath, certPath, keyPassword: null, trustCertPath, verifiesPeer: true }
}

function enforcing(name = 'valid', more: Partial<TlsSettings> = {}): TlsSettings {
  const own = { server: filesOf(name), client: filesOf('valid'), connects: true }
  return { ...TLS_DEFAULTS, mode: 'enforcing', testMode: false, ...own, ...more }
}

async function startNameServer(t: Test, tls: TlsSettings): Promise<string> {
  const home = join(files, `ns${await freePort()}`)
  const entries = new Map(Object.entries({ listenPort: '0', ...ACCOUNTS }))
  const paths = { userHome: home, rocketmqHome: home, configFile: `${home}/conf` }
  const config = NamesrvConfig.parse(entries, paths)
  const server = new NameServer(config, createRealPlatform(tls), silentLogger)
  await server.start()
  t.teardown(() => server.stop())
  return `127.0.0.1:${server.port}`
}

/** Returns mqadmin for a user without contexts. Its result is the status, then all output. */
function operator(t: Test, tls?: TlsSettings, home = t.testdir()) {
  return async (line: string, input = ''): Promise<string> => {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const io = {
      stdout: print,
      stderr: print,
      stdin: Readable.from([Buffer.from(input)]),
      env: { HOME: home, ROCKETMQ_HOME: '.' },
      platform: createRealPlatform(tls)
    }
    const words = line.match(/'[^']*'|\S+/g)!.map(word => word.replaceAll("'", ''))
    return `${await runMqadmin(words, io, STORE_COMMANDS)} ${text}`
  }
}

/** Returns the last command line that a failure suggests, with values for its placeholders. */
function adviceOf(failure: string, ...values: string[]): string {
  const line = /.*mqadmin (.*?)(?:, then .*)?$/m.exec(failure)![1]!
  return line.replace(/\b(?:FILE|USER|CLUSTER|ACTIONS)\b/g, () => `'${values.shift()}'`)
}

/** Returns the text of a new console's pages. */
async function consoleText(t: Test, nameServer: string, tls: TlsSettings, client = {}) {
  const dashboard = await openDashboard({
    client,
    nameServers: [nameServer],
    platform: createRealPlatform(),
    tls,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0,
    directory: join(files, `console${await freePort()}`)
  })
  t.teardown(() => dashboard.close())
  return async (path = '/'): Promise<string> => {
    const page = await fetch(`http://127.0.0.1:${dashboard.port}${path}`)
    return (await page.text()).replace(/<[^>]*>/g, ' ')
  }
}

const verifying = { ...TLS_DEFAULTS.client, trustCertPath: file('ca.pem'), verifiesPeer: true }
const TRUSTING = { ...TLS_DEFAULTS, connects: true, testMode: false, client: verifying }
const REQUIRING = enforcing('valid', { clientCertificate: 'require' })
const TRUST = `--caFile '${file('ca.pem')}'`
const CLIENT = [file('valid.pem'), file('valid.key')]
const STRANGER = `--certFile '${file('other.pem')}' --keyFile '${file('other.key')}'`

for (const [server, options, cause, values] of [
  [enforcing(), '', 'requires TLS', [file('ca.pem')]],
  [{ ...TLS_DEFAULTS, mode: 'enforcing' }, '', 'requires TLS', []],
  [{ ...TLS_DEFAULTS, mode: 'disabled' }, TRUST, 'does not offer TLS', []],
  [enforcing(), `--caFile '${file('other.pem')}'`, 'not trusted here, CN=ca', [file('ca.pem')]],
  [enforcing(), '--tls true', 'not trusted here, CN=ca', [file('ca.pem')]],
  [TLS_DEFAULTS, '--tls true', 'generated certificate', []],
  [REQUIRING, TRUST, 'requires a client certificate', CLIENT],
  [REQUIRING, `${TRUST} ${STRANGER}`, 'rejects the client certificate', CLIENT]
] as const)
  t.test(`a name server is untrusted, and the advice helps: ${cause}`, async t => {
    const run = operator(t)
    await run(`context prod -n ${await startNameServer(t, server)} ${options}`)
    const [checked, listed] = [await run('check'), await run('topicList')]
    t.match(checked, /^3 UNKNOWN: /)
    for (const failure of [checked, listed]) {
      t.match(failure, cause)
      t.notMatch(failure, OUTAGE)
    }
    t.equal(adviceOf(checked, ...values), adviceOf(listed, ...values))
    t.match(await run(adviceOf(checked, ...values)), /^0 /)
    t.match(await run('topicList'), /^0 /)
  })

t.test('what only the server can mend is named', async t => {
  const run = operator(t)
  await run(`context old -n ${await startNameServer(t, enforcing('expired'))} ${TRUST}`)
  t.match(
    await run('check'),
    /^2 CRITICAL: .* has a certificate that has expired; next: .*certPath/
  )
  await run(`context test -n ${await startNameServer(t, TLS_DEFAULTS)} ${TRUST}`)
  t.match(await run('check'), /^3 UNKNOWN: .* generated certificate .*tls.test.mode.enable=false/)
})

t.test('a name server that is down stays an outage beside one that is untrusted', async t => {
  const run = operator(t)
  const down = `127.0.0.1:${await freePort()}`
  t.match(
    await run(`topicList -n ${down}`),
    /no name server is reachable.*; next: start the server/
  )
  const checked = await run(`check -n ${down};${await startNameServer(t, enforcing())}`)
  t.match(checked, /^2 CRITICAL: .*requires TLS.*; next: start the name server.*--caFile/)
})

t.test('a context keeps its TLS', async t => {
  const address = await startNameServer(t, REQUIRING)
  const [home, far, given] = ['home', 'far', 'given'].map(name => join(t.testdirName, name))
  t.testdir({ home: {}, far: {}, given: {} })
  const [ca, cert, key] = ['ca.pem', 'valid.pem', 'valid.key'].map(name => {
    copyFileSync(file(name), join(given!, name))
    return relative('.', join(given!, name))
  })
  const client = { ...verifying, trustCertPath: ca!, certPath: cert!, keyPath: key! }
  const first = operator(t, { ...TRUSTING, client }, home)
  t.match(await first(`context prod -n ${address}`), /^0 .*\nThey use TLS/)
  const run = operator(t, undefined, home)
  t.match(await run('topicList'), /^0 /, "from Java's options")
  t.match(await run(`topicList -n ${address}`), /^0 /, 'for its name servers')
  await run(`context prod -n ${address} -a me -s secret`)
  t.match(await run('topicList'), /^0 /, 'when something else changes')
  t.match(await run('context prod --caFile missing.pem'), /^1 .*missing.pem/)
  t.match(await run(`context prod --caFile '${key}'`), /^1 .*has no certificate/)
  t.match(await run(`context new -n ${address} --certFile '${cert}'`), /^1 .*both --certFile/)

  copyFileSync(file('other.pem'), ca!)
  t.match(await run('topicList'), /^1 .*not trusted here/, 'a renewed file takes effect')
  rmSync(given!, { recursive: true })
  mkdirSync(join(far!, 'copy'))
  const copy = join(far!, 'copy', 'contexts.json')
  copyFileSync(join(home!, '.config/ledgermq/contexts.json'), copy)
  const colleague = operator(t, undefined, far)
  t.match(await colleague(`topicList --context '${copy}'`), /^0 /, 'on another machine')
  await colleague(`context mine --from '${copy}'`)
  rmSync(copy)
  t.match(await colleague('topicList'), /^0 /, 'after an import')
})

t.test('a healthy broker is not reported as down', async t => {
  const nameServer = await startNameServer(t, enforcing('valid', { mode: 'permissive' }))
  const platform = createRealPlatform(enforcing())
  const entries = Object.entries({
    ...ACCOUNTS,
    brokerName: 'b',
    brokerIP1: '127.0.0.1',
    listenPort: '0',
    namesrvAddr: nameServer,
    storePathRootDir: file('store'),
    mappedFileSizeCommitLog: '8388608',
    shutdownGraceSeconds: '0',
    authenticationEnabled: 'true',
    authorizationEnabled: 'true'
  })
  const broker = await openBroker(new LiveConfig(entries, {}, platform), platform, silentLogger)
  await broker.start()
  t.teardown(() => broker.stop())
  const run = operator(t)
  await run(`context admin -n ${nameServer} ${TRUST} -a admin -s -`, ADMIN.secretKey)
  await eventually(async () => / b is led/.test(await run('check')))
  await run('createUser -c DefaultCluster -u shop -p secret-of-shop')
  const backup = `backup -c DefaultCluster -d '${file('backup')}'`
  const commands = ['check', 'raftStatus -c DefaultCluster', 'clusterList', backup]
  const fails = async (cause: RegExp, lines = commands): Promise<string> => {
    const failures = await Promise.all(lines.map(line => run(line)))
    for (const failure of failures) {
      t.match(failure, cause)
      t.notMatch(failure, OUTAGE)
    }
    t.match(failures[0], /^3 UNKNOWN: /)
    return failures[0]!
  }

  await run(`context prod -n ${nameServer}`)
  await run(adviceOf(await fails(/requires TLS.*next: /), file('ca.pem')))
  await run(adviceOf(await fails(/no account except the sample/), 'shop'), 'wrong')
  await run(
    adviceOf(await fails(/shop is unknown .* secret key is wrong/), 'shop'),
    'secret-of-shop'
  )
  const grant = adviceOf(await fails(/shop has no permission/, ['check']), 'DefaultCluster', 'Get')
  t.match(await run(`${grant} --context admin`), /^0 /)
  t.match(await run('check'), / b is led/)
  t.match(await run('updateKvConfig -s a -k b -v c'), /shop has no permission.*createAcl/)
  t.match(await run(`${backup} --context admin`), /^0 /)

  const conf = file('restored.conf')
  writeFileSync(
    conf,
    `brokerName=b\nnamesrvAddr=${nameServer}\nstorePathRootDir=${file('restored')}\nmappedFileSizeCommitLog=8388608\n`
  )
  await run(`context plain -n ${nameServer} --tls false`)
  const restore = `restore -d '${file('backup')}' -c '${conf}' -y`
  t.match(await run(restore), /^1 .*b may be running .*requires TLS.* add -f/s)
  t.match(await run(`${restore} -f --withoutPasswords`), /^0 /)

  for (const [tls, client, state, remedy] of [
    [TLS_DEFAULTS, ADMIN, 'untrusted', /requires TLS.*tls.client.trustCertPath/],
    [TRUSTING, {}, 'denied', /rocketmq.config.accessKey/],
    [TRUSTING, { ...ADMIN, secretKey: 'wrong' }, 'denied', /rocketmq.config.secretKey/]
  ] as const) {
    const show = await consoleText(t, nameServer, tls, client)
    // The first probe may be late on a slow machine.
    await eventually(async () => remedy.test(await show('/topics')))
    const page = await show()
    t.match(page, `of b is ${state}.`)
    t.match(page, remedy)
    t.notMatch(page, OUTAGE)
  }
  t.match(await (await consoleText(t, nameServer, TRUSTING, ADMIN))(), /Led by/)
})

t.test('the console does not call an untrusted name server unreachable', async t => {
  const show = await consoleText(t, await startNameServer(t, REQUIRING), TRUSTING)
  for (const page of [await show(), await show('/name-servers')]) {
    t.match(page, /requires a client certificate.*tls.client.certPath/)
    t.notMatch(page, OUTAGE)
  }
})
