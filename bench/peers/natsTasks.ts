import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { AckPolicy, connect, JSONCodec, StorageType } from 'nats'
import { Children, freePorts } from '../harness/system.ts'

const STREAM = 'Orders'
const PENDING_MAX = 1_000

/** Everyday tasks of a Node.js developer, done with NATS and its client. */
export interface NatsTasks {
  /** Resolves when the server has written the message. */
  send(value: unknown): Promise<unknown>
  /** Receives `count` messages of the backlog from its beginning, and acknowledges each. */
  receive(count: number): Promise<number>
  /** Resolves to the reply of a service in this process. */
  invoke(value: unknown): Promise<unknown>
  close(): Promise<void>
}

/**
 * Starts one nats-server with its defaults: it acknowledges before the disk has synced, and our broker
 * after it. Returns null if it is not installed.
 */
export async function startNatsTasks(directory: string): Promise<NatsTasks | null> {
  const program = process.env['NATS_SERVER'] ?? 'nats-server'
  try {
    execFileSync(program, ['--version'])
  } catch {
    return null
  }
  const port = await freePorts(1)
  const file = join(directory, 'nats.conf')
  writeFileSync(
    file,
    `listen: "127.0.0.1:${port}"\njetstream { store_dir: "${join(directory, 'nats')}" }\n`
  )
  const children = new Children()
  children.spawn(program, ['-c', file], `${file}.log`)
  const connection = await connect({ port, waitOnFirstConnect: true, maxReconnectAttempts: 20 })
  const json = JSONCodec()
  const manager = await connection.jetstreamManager()
  await manager.streams.add({ name: STREAM, subjects: [STREAM], storage: StorageType.File })
  const stream = connection.jetstream()
  connection.subscribe('ask', {
    callback: (_, query) => void query.respond(json.encode({ price: 5 }))
  })
  return {
    send: value => stream.publish(STREAM, json.encode(value)),
    async receive(count) {
      const { name } = await manager.consumers.add(STREAM, {
        ack_policy: AckPolicy.Explicit,
        max_ack_pending: PENDING_MAX
      })
      const consumer = await stream.consumers.get(STREAM, name)
      let seen = 0
      const messages = await consumer.consume({ max_messages: PENDING_MAX })
      for await (const message of messages) {
        json.decode(message.data)
        message.ack()
        if (++seen === count) break
      }
      return count
    },
    invoke: async value => json.decode((await connection.request('ask', json.encode(value))).data),
    async close() {
      await connection.close()
      await children.stop()
    }
  }
}
