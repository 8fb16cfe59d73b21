import rhea from 'rhea'
import type { Test } from 'tap'
import { addressOf } from '../../src/amqp/addresses.ts'
import { AmqpGateway, parseAmqpSettings } from '../../src/amqp/index.ts'
import { Descriptor, type Typed, types } from '../../src/amqp/library.ts'
import { silentLogger } from '../../src/platform/index.ts'
import {
  followsChecklist,
  gatewayAccount,
  gatewaysOfTeam,
  provideTopic,
  TEAM
} from '../helpers/checklist.ts'
import { platform as real } from '../helpers/platform.ts'

/** A gateway in this process; stopped with the test. `more`: of its file. */
export async function startGateway(
  t: Pick<Test, 'teardown'>,
  nameServers: string,
  more: Record<string, string | number> = {},
  platform = real
): Promise<AmqpGateway> {
  const text = Object.entries({ amqpPort: 0, ...gatewayAccount, ...more }).map(
    ([key, value]) => `${key}=${value}`
  )
  const { settings } = parseAmqpSettings(text.join('\n'))
  const gateway = new AmqpGateway({ nameServers, settings, platform, logger: silentLogger })
  t.teardown(() => gateway.stop())
  await gateway.start()
  if (followsChecklist && !('accessKey' in more)) gatewaysOfTeam.set(gateway.port, nameServers)
  return gateway
}

type Event = rhea.EventContext

/** Resolves with the next event of one of these names. */
export function next(
  on: NodeJS.EventEmitter,
  ...names: string[]
): Promise<Event & { name: string }> {
  return new Promise(resolve => {
    const listeners = names.map(name => {
      const listener = (event: Event): void => {
        for (const [other, each] of listeners) on.removeListener(other, each)
        resolve(Object.assign(event, { name }))
      }
      on.on(name, listener)
      return [name, listener] as const
    })
  })
}

/** Connects as a user or as nobody; without a user name, without SASL. Rejects if it is rejected. */
export async function connect(
  t: Pick<Test, 'teardown'>,
  port: number,
  more: Omit<Partial<rhea.ConnectionOptions>, 'username'> & { username?: string | undefined } = {}
): Promise<rhea.Connection> {
  const container = rhea.create_container()
  const options = { host: '127.0.0.1', port, reconnect: false, username: 'anonymous', ...more }
  if (gatewaysOfTeam.has(port))
    Object.assign(options, TEAM, {
      transport: 'tls',
      servername: 'localhost',
      rejectUnauthorized: false
    })
  const connection = container.connect(options as rhea.ConnectionOptions)
  for (const name of ['disconnected', 'connection_error']) connection.on(name, () => {})
  t.teardown(() => connection.close())
  const event = await next(connection, 'connection_open', 'connection_error', 'disconnected')
  if (event.name !== 'connection_open') throw new Error(String(connection.error ?? 'disconnected'))
  return connection
}

/** Options of a connection like those of JMS clients: it is the only one with its id. */
export const JMS = {
  desired_capabilities: 'sole-connection-for-container',
  properties: { product: 'QpidJMS' }
}

/** Opens a link as clients do to remove a subscription: without a source. */
export function openUnsubscribing(connection: rhea.Connection, name: string): rhea.Receiver {
  const receiver = connection.open_receiver({ name, source: 'none' })
  receiver.on('receiver_error', () => {})
  const { local } = receiver as unknown as { local: { attach: { source: unknown } } }
  local.attach.source = null
  return receiver
}

/** Under the checklist, has the operator create the topic to which a message goes. */
async function provideDestination(sender: rhea.Sender, { to }: rhea.Message): Promise<void> {
  const { target } = sender.options as { target?: string | { address?: string } }
  const address = addressOf(
    (typeof target === 'string' ? target : target?.address) ?? to ?? '',
    null
  )
  const { port } = sender.connection.options as { port: number }
  if (typeof address !== 'string') await provideTopic(port, address.rocketTopic)
}

/** Resolves to what became of a message. */
export async function send(sender: rhea.Sender, message: rhea.Message): Promise<string> {
  if (followsChecklist) await provideDestination(sender, message)
  if (!sender.sendable()) await next(sender, 'sendable')
  sender.send(message)
  const { name, delivery } = await next(sender, 'accepted', 'rejected', 'released')
  const { error } = (delivery?.remote_state ?? {}) as { error?: { condition: string } }
  return error?.condition ?? name
}

interface Writer {
  write(value: Typed): void
  toBuffer(): Buffer
}

/** Encodes a message of the coordinator's link: a section with one described list. */
export function control(descriptor: number | string, fields: readonly unknown[]): Buffer {
  const writer = new (types as unknown as { Writer: new () => Writer }).Writer()
  const kind =
    typeof descriptor === 'number' ? types.wrap_ulong(descriptor) : types.wrap_symbol(descriptor)
  writer.write(types.described(kind, types.wrap_list(fields)))
  return Buffer.concat([Buffer.from('005377', 'hex'), writer.toBuffer()])
}

/** Opens the link on which a session declares and discharges its transactions. */
export function openCoordinator(connection: rhea.Connection): rhea.Sender {
  const session = connection.create_session()
  session.begin()
  const sender = session.open_sender({})
  const { local } = sender as unknown as { local: { attach: { target: Typed } } }
  local.attach.target = types.described(
    types.wrap_ulong(Descriptor.coordinator),
    types.wrap_list([])
  )
  return sender
}
