// tier: default

import t from 'tap'
import { type Delivery, Descriptor, types } from '../../src/amqp/library.ts'
import type { SettlementBatcher } from '../../src/amqp/settling.ts'
import { AmqpTransactions } from '../../src/amqp/transactions.ts'
import type { Feed, Item } from '../../src/gateway/index.ts'
import { MemoryShare } from '../../src/platform/index.ts'
import type { GatewayMessage } from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'
import { control } from './amqpClient.ts'

const delivery = { id: 1 } as Delivery
const endpoints = { add: () => true, remove() {} }
const memory = new MemoryShare(240 * 1024 * 1024)

t.test('a connection that ends during its commit rolls back, and no more', async t => {
  const transacted: unknown[] = []
  const returned: unknown[] = []
  const transactions = new AmqpTransactions({
    endpoints,
    clock: platform.clock,
    settling: { settle: () => {} } as unknown as SettlementBatcher,
    memory,
    openMax: 1,
    transact: async (_, together) => {
      transacted.push(together)
      return null
    },
    groupOf: () => 'g'
  })
  await transactions.control(delivery, control(Descriptor.declare, []))
  const id = types.wrap_binary(Buffer.from('1'))
  const transaction = transactions.find([id])!
  let arrived = (): void => {}
  transaction.arriving.push(
    new Promise(resolve => {
      arrived = resolve
    })
  )
  const feed = { requeue: (items: readonly Item[]) => returned.push(...items) } as unknown as Feed
  const item = { message: { handle: 'h', queue: { brokerName: 'b' } } } as unknown as Item
  transactions.settled('1', 'accepted', item, feed)
  const discharged = transactions.control(delivery, control(Descriptor.discharge, [id, false]))
  await new Promise(resolve => setImmediate(() => setImmediate(resolve)))
  transactions.close()
  arrived()
  await discharged
  t.strictSame(returned, [item])
  t.strictSame(transacted, [])
})

t.test('acknowledgements of keys follow their commit', async t => {
  const transacted: unknown[] = []
  const accepted: Item[] = []
  const transactions = new AmqpTransactions({
    endpoints,
    clock: platform.clock,
    settling: { settle: () => {} } as unknown as SettlementBatcher,
    memory,
    openMax: 1,
    transact: async (_, together) => ({ code: 1, reason: String(transacted.push(together)) }),
    groupOf: () => 'g'
  })
  await transactions.control(delivery, control(Descriptor.declare, []))
  const id = types.wrap_binary(Buffer.from('1'))
  const feed = { byKey: true, accepted: (item: Item) => accepted.push(item) } as unknown as Feed
  const item = { message: { handle: 'h', queue: { brokerName: 'b' } } } as unknown as Item
  transactions.settled('1', 'accepted', item, feed)
  await transactions.control(delivery, control(Descriptor.discharge, [id, false]))
  t.strictSame([accepted, transacted], [[item], []])
})

t.test('the transactions of a connection together have a limit', async t => {
  const outcomes: string[] = []
  const settle = (_: unknown, outcome: string): void => void outcomes.push(outcome)
  const transactions = new AmqpTransactions({
    endpoints,
    clock: platform.clock,
    settling: { settle } as unknown as SettlementBatcher,
    memory,
    openMax: 100,
    transact: async () => null,
    groupOf: () => null
  })
  const properties = Buffer.alloc(0)
  const message = { body: Buffer.alloc(15 * 1024 * 1024), properties } as unknown as GatewayMessage
  const begin = async (id: number): Promise<string | null> => {
    await transactions.control(delivery, control(Descriptor.declare, []))
    const transaction = transactions.find([types.wrap_binary(Buffer.from(String(id)))])!
    transactions.send(transaction, delivery, message)
    return transaction.failure
  }
  const end = async (id: number): Promise<string | undefined> => {
    const fields = [types.wrap_binary(Buffer.from(String(id))), false]
    await transactions.control(delivery, control(Descriptor.discharge, fields))
    return outcomes.at(-1)
  }
  for (let id = 1; id <= 8; id++) t.equal(await begin(id), null)
  t.match(await begin(9), /too large/)
  t.match(await end(9), /^rejected/)
  t.equal(await end(1), 'accepted')
  t.equal(await begin(10), null, 'room is free again')
  transactions.close()
  t.equal(memory.usedBytes, 0)
})

t.test('a message in a transaction keeps only its own bytes', async t => {
  const transactions = new AmqpTransactions({
    endpoints,
    clock: platform.clock,
    settling: { settle: () => {} } as unknown as SettlementBatcher,
    memory,
    openMax: 1,
    transact: async () => null,
    groupOf: () => null
  })
  await transactions.control(delivery, control(Descriptor.declare, []))
  const transaction = transactions.find([types.wrap_binary(Buffer.from('1'))])!
  const read: Buffer = Buffer.alloc(65_536, 'abc')
  const message = { body: read.subarray(0, 2), properties: read.subarray(2, 3) }
  transactions.send(transaction, delivery, message as GatewayMessage)
  read.fill(0)
  const { body, properties } = transaction.sent[0]!
  t.strictSame([String(body), String(properties), body.buffer.byteLength], ['ab', 'c', 3])
  transactions.close()
})
