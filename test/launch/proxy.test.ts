// tier: thorough (starts many processes)
import { X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import t from 'tap'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { parseProxySettings } from '../../src/proxy/index.ts'
import { Code, Permission } from '../../src/proxy/wire/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { RpcClient } from '../proxy/rpcClient.ts'
import { bin, mqadmin, Program, runProgram } from './programs.ts'

t.test('a proxy as a process', async t => {
  const root = t.testdir()
  const nameServerPort = await freePort()
  const nameServer = `127.0.0.1:${nameServerPort}`
  const write = (name: string, text: string): string => {
    const file = join(root, name)
    writeFileSync(file, text)
    return file
  }
  const namesrvFile = write('ns.conf', `listenPort=${nameServerPort}\nkvConfigPath=${root}/kv\n`)
  await new Program(t, bin('mqnamesrv'), ['-c', namesrvFile]).says(/boot success/)
  const beside = await freePort()
  const besideFile = write('beside.json', `{"grpcServerPort":${beside},"remotingListenPort":0}`)
  const brokerFile = write(
    'broker.conf',
    `listenPort=${await freePort()}\nbrokerIP1=127.0.0.1\nstorePathRootDir=${root}/store\nmappedFileSizeCommitLog=8388608\n`
  )
  const brokerArguments = ['-pm', 'local', '-bc', brokerFile, '-pc', besideFile, '-n', nameServer]
  const broker = new Program(t, bin('mqproxy'), brokerArguments)
  await broker.says(/boot success/)

  const alone = await freePort()
  const aloneFile = write(
    'alone.json',
    `{"grpcServerPort":${alone},"remotingListenPort":0,"namesrvAddr":"${nameServer}"}`
  )
  const proxy = new Program(t, bin('mqproxy'), ['-pc', aloneFile])
  await proxy.says(/startup successfully/)

  const given = { scheme: 3, addresses: [{ host: 'balancer', port: 443 }] }
  const routeAt = async (port: number) => {
    const client = new RpcClient(port, 'requester')
    t.teardown(() => client.close())
    for (;;) {
      const topic = { name: 'SELF' }
      const response = await client.call('QueryRoute', { topic, endpoints: given })
      if (response.status?.code !== Code.TOPIC_NOT_FOUND) return response.messageQueues[0]
    }
  }

  t.test('names itself as the client found it, also beside a broker', async t => {
    const argv = `updateTopic -n ${nameServer} -c DefaultCluster -t SELF -r 1 -w 1`.split(' ')
    const { status } = await mqadmin(...argv)
    t.equal(status, 0)
    const cluster = await routeAt(alone)
    t.match(cluster, { permission: Permission.READ_WRITE, broker: { id: 0, endpoints: given } })
    const local = await routeAt(beside)
    t.match(local, { broker: { id: 0, endpoints: given } })
  })

  t.test('ends when it is asked to', async t => {
    for (const program of [proxy, broker]) {
      program.child.kill('SIGTERM')
      t.equal((await program.ended).status, 0)
    }
  })
})

t.test('a proxy that cannot start reports why in one sentence', thorough(), async t => {
  const root = t.testdir({ bad: '{"grpcServerPort":"a"}', none: '{"grpcServerPort":1}' })
  const run = async (...argv: string[]): Promise<string> => {
    const { stderr, status } = await runProgram(t, bin('mqproxy'), argv)
    t.not(status, 0)
    return stderr
  }
  t.match(await run('-pc', join(root, 'bad'), '-n', 'a:1'), /bad: grpcServerPort = a: .*number/)
  t.match(await run('-pc', join(root, 'none')), /No name server is configured/)
  t.match(await run('-pc', join(root, 'missing')), /does not exist/)
})

t.test('the file of a proxy is read as RocketMQ reads it', async t => {
  const read = (text: string) => parseProxySettings(text)
  const { settings, ignored } = read(
    '{"nameSrvAddr":"a:1","GRPC-server_port":"8181","tlsTestModeEnable":"false","grpcWorkerLoopNum":2}'
  )
  t.match(settings, { namesrvAddr: 'a:1', grpcServerPort: 8181, tlsTestModeEnable: false })
  t.strictSame(ignored, ['grpcWorkerLoopNum'])
  const lenient = read(
    `{ // as fastjson reads it
      'namesrvAddr': 'a:1', /* no cluster */ "rocketMQClusterName": null,
      "innerClientAuthenticationCredentials": " ", "proxyMode": "local", }`
  )
  t.match(lenient.settings, { namesrvAddr: 'a:1', proxyMode: 'LOCAL' })
  t.equal(lenient.settings.innerClientAuthenticationCredentials, undefined)
  const both = read('{"namesrvAddr":"right:1","nameSrvAddr":"wrong:1"}')
  t.equal(both.settings.namesrvAddr, 'right:1')
  t.throws(() => read('[]'), /expected object/)
})

t.test('a proxy shows the certificate that its file names', thorough(), async t => {
  const { key, cert } = await makeCertificate()
  const root = t.testdir({ 'its.key': String(key), 'its.crt': String(cert) })
  const port = await freePort()
  const write = (more: object): string => {
    const file = join(root, 'proxy.json')
    const ports = { grpcServerPort: port, remotingListenPort: 0, namesrvAddr: '127.0.0.1:1' }
    writeFileSync(file, JSON.stringify({ ...ports, tlsTestModeEnable: false, ...more }))
    return file
  }
  const lacking = await runProgram(t, bin('mqproxy'), ['-pc', write({ tlsKeyPath: '/no.key' })])
  t.match(lacking.stderr, /^\/no.key does not exist/)
  const files = { tlsKeyPath: join(root, 'its.key'), tlsCertPath: join(root, 'its.crt') }
  const env = { JAVA_OPT: undefined }
  await new Program(t, bin('mqproxy'), ['-pc', write(files)], { env }).says(/startup successfully/)
  const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false })
  await new Promise((resolve, reject) => {
    socket.once('secureConnect', resolve)
    socket.once('error', reject)
  })
  const shown = socket.getPeerX509Certificate()?.fingerprint256
  socket.destroy()
  t.equal(shown, new X509Certificate(String(cert)).fingerprint256)
})
