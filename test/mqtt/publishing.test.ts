// tier: default
import type { IPublishPacket } from 'mqtt-packet'
import t from 'tap'
import type { StoreWaiter } from '../../src/gateway/index.ts'
import type { Connected } from '../../src/mqtt/connecting.ts'
import type { MqttConnection } from '../../src/mqtt/connection.ts'
import type { GatewayContext } from '../../src/mqtt/context.ts'
import { Publishing } from '../../src/mqtt/publishing.ts'

t.test('rejected topics do not let a client send more than it may', async t => {
  const waiting: StoreWaiter[] = []
  const publisher = {
    prepare: () => null,
    publish: (...args: unknown[]) => waiting.push(args.at(-1) as StoreWaiter)
  }
  const settings = { receiveMaximum: 2, topicAliasMaximum: 0 }
  const output: unknown[] = []
  const logger = { warn: (_: string, fields: object) => output.push(fields) }
  const storages = { locate: () => ({ storage: { isFull: false } }) }
  const access = { publishRejection: () => null }
  const gateway = { publisher, storages, settings, logger, access }
  const calls: string[] = []
  const connection = {
    version: 5,
    close: (reason: number) => calls.push(`close ${reason.toString(16)}`),
    pause: () => calls.push('pause'),
    resume: () => calls.push('resume')
  }
  const connected = {
    account: { name: '' },
    session: { received: new Map() },
    client: { confirm() {} }
  }
  const publishing = new Publishing(
    gateway as unknown as GatewayContext,
    connection as unknown as MqttConnection,
    connected as unknown as Connected,
    Buffer.alloc(0)
  )
  const publish = (topic: string, qos = 1): unknown =>
    publishing.publish({ cmd: 'publish', topic, qos, messageId: 1 } as IPublishPacket)

  for (const topic of ['a', '/'.repeat(128), 'a', 'a\u0001', 'a']) publish(topic)
  t.equal(waiting.length, 3)
  t.strictSame(calls, ['pause'])
  publish('/'.repeat(128), 0)
  t.strictSame(calls, ['pause', 'close 90'], 'QoS 0 has no other way to a reason code')
  t.equal(output.length, 1)
  t.match(output, [{ reason: '0x90', why: /more than 128 levels/ }])
})
