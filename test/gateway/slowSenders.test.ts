// tier: default; needs: own-process
/** A client whose large message takes longer than its idle timeout keeps its connection. */
import { generate } from 'mqtt-packet'
import t, { type Test } from 'tap'
import { FrameSocket } from '../../src/amqp/frames.ts'
import { PauseCause } from '../../src/gateway/index.ts'
import { MqttConnection } from '../../src/mqtt/connection.ts'
import { connect, startGateway as startAmqp } from '../amqp/amqpClient.ts'
import { movedPlatform, until } from '../broker/helpers.ts'
import { provide, startCluster } from '../client/cluster.ts'
import { connectTo } from '../helpers/rawPeer.ts'
import { MqttClient, startGateway as startMqtt } from '../mqtt/mqttClient.ts'

const cluster = await startCluster(t, 1)
await cluster.settled()
await provide(cluster, 'Photos')

/** Returns a list that gets a gateway's connection for each of its reads. */
function readsOf<T extends { received(bytes: number): void }>(t: Test, prototype: T): T[] {
  const reads: T[] = []
  const { received } = prototype
  const target: { received(bytes: number): void } = prototype
  t.capture(target, 'received', function (this: unknown, bytes: number) {
    reads.push(this as T)
    received.call(this, bytes)
  })
  return reads
}

t.test("the parts of an MQTT packet count for the client's keep alive", async t => {
  const machine = movedPlatform()
  const { port } = await startMqtt(t, cluster.nameServer, {}, machine)
  const reads = readsOf(t, MqttConnection.prototype)
  const client = new MqttClient(t, connectTo(port))
  await client.connect({ keepalive: 10 })
  const publish = { topic: 'Photos/1', payload: 'x'.repeat(500), messageId: 1 }
  const flags = { qos: 1, dup: false, retain: false } as const
  const bytes = generate({ cmd: 'publish', ...publish, ...flags }, { protocolVersion: 5 })
  const sendSlowly = async (parts: number): Promise<void> => {
    for (let part = 0; part < parts; part++) {
      const before = reads.length
      client.write(bytes.subarray(part * 100, (part + 1) * 100))
      await until(() => reads.length > before || client.closed)
      machine.advance(5_000)
    }
  }
  await sendSlowly(5)
  client.write(bytes.subarray(500))
  t.match(await client.next('puback'), { messageId: 1 })
  await sendSlowly(1)
  machine.advance(15_000)
  t.match(await client.next('disconnect'), { reasonCode: 0x8d }, 'one that stops is disconnected')
})

t.test(
  "the parts of an AMQP frame, and the gateway's pauses, restart the idle timeout",
  async t => {
    const machine = movedPlatform()
    const { port } = await startAmqp(t, cluster.nameServer, {}, machine)
    const reads = readsOf(t, FrameSocket.prototype)
    // The library's timer of two minutes does not use the gateway's clock.
    const timers = t.capture(globalThis, 'setTimeout', setTimeout).calls
    const connection = await connect(t, port)
    const timer = timers.findLast(({ args }) => args[1] === 120_000) as { returned?: unknown }
    const restarts = t.capture(timer.returned as NodeJS.Timeout, 'refresh').calls
    const { socket } = connection as unknown as { socket: NodeJS.WritableStream }
    socket.write(Buffer.from([0, 0, 1, 0, 2, 0, 0, 0]))
    await until(() => restarts.length === 1)
    reads.at(-1)!.pause(PauseCause.storage)
    machine.advance(20_000)
    await until(() => restarts.length > 1)
    t.pass()
  }
)
