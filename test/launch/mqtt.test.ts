// tier: thorough (starts many processes)
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { compareText } from '../../src/protocol/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { MqttClient } from '../mqtt/mqttClient.ts'
import { bin, Program, runProgram } from './programs.ts'

t.test("a device's delivery guarantees survive its gateway and the broker", async t => {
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
  const brokerFile = write(
    'broker.conf',
    `listenPort=${await freePort()}\nbrokerIP1=127.0.0.1\nstorePathRootDir=${root}/store\nmappedFileSizeCommitLog=8388608\n`
  )
  const startBroker = async (): Promise<Program> => {
    const broker = new Program(t, bin('mqbroker'), ['-c', brokerFile, '-n', nameServer])
    await broker.says(/boot success/)
    return broker
  }
  const broker = await startBroker()
  const startGateway = async (): Promise<{ port: number; gateway: Program }> => {
    const port = await freePort()
    const ports = `mqttPort=${port}\nmqttTlsPort=0\nmqttWebSocketPort=0\n`
    const file = write(`mqtt${port}.conf`, ports)
    const gateway = new Program(t, bin('mqmqtt'), ['-c', file, '-n', nameServer])
    await gateway.says(/MQTT gateway is up/)
    return { port, gateway }
  }
  const [first, second] = await Promise.all([startGateway(), startGateway()])

  const request = {
    clientId: 'sleeper',
    properties: { sessionExpiryInterval: 1_000 },
    clean: false
  }
  const before = new MqttClient(t, first.port)
  await before.connect(request)
  t.strictSame(await before.subscribe({ topic: 'Line/#', qos: 2 }), [2])
  const sender = new MqttClient(t, first.port)
  await sender.connect({ clientId: 'sender' })
  await sender.publish('Line/1', 'seen')
  await before.message()
  await sender.publish('Line/1', 'one')
  await sender.publish('Line/2', 'two', { qos: 2 })
  await sender.publish('Line/3', 'kept', { retain: true })
  first.gateway.child.kill('SIGKILL')
  broker.child.kill('SIGKILL')
  await Promise.all([first.gateway.ended, broker.ended])
  await startBroker()

  const after = new MqttClient(t, second.port)
  const { sessionPresent } = await after.connect(request)
  t.equal(sessionPresent, true)
  const texts = new Set<string>()
  while (texts.size < 3) {
    const { text } = await after.message()
    // Acknowledged right before the gateway died: QoS 1 allows a repetition.
    if (text !== 'seen') texts.add(text)
  }
  t.strictSame([...texts].sort(compareText), ['kept', 'one', 'two'])
  const late = new MqttClient(t, second.port)
  await late.connect({ clientId: 'late' })
  await late.subscribe('Line/#')
  t.match(await late.message(), { topic: 'Line/3', text: 'kept', retain: true })

  second.gateway.child.kill('SIGTERM')
  t.match(await late.next('disconnect'), { reasonCode: 0x8b }, 'a gateway says that it stops')
  t.equal((await second.gateway.ended).status, 0)
})

t.test('a gateway that cannot start reports why in one sentence', thorough(), async t => {
  const root = t.testdir({ bad: 'mqttPort=a', none: 'mqttPort=1' })
  const run = async (...argv: string[]): Promise<string> => {
    const { stderr, status } = await runProgram(t, bin('mqmqtt'), argv)
    t.not(status, 0)
    return stderr
  }
  t.match(await run('-c', join(root, 'bad'), '-n', 'a:1'), /bad: mqttPort = a: .*number/)
  t.match(await run('-c', join(root, 'none')), /No name server is configured/)
  t.match(await run('-c', join(root, 'missing')), /does not exist/)
})
