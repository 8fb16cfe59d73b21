// tier: default
import 'reflect-metadata'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Ctx, EventPattern, MessagePattern, Payload, RpcException } from '@nestjs/microservices'
import { DeadLetter } from 'ledgermq'
import { firstValueFrom } from 'rxjs'
import t from 'tap'
import {
  DeliveryException,
  LedgerMQClient,
  type LedgerMQContext,
  LedgerMQServer
} from '../../packages/nestjs/index.ts'
import { startCluster } from '../../src/testing/index.ts'
import { Collector } from '../client/cluster.ts'

const billed = new Collector<string>()

class Shop {
  bill(order: { id: number }, context: LedgerMQContext): void {
    const { attempt } = context.getDelivery()
    billed.add(`order ${order.id}, delivery ${attempt}`)
    if (order.id === 2 && attempt === 1) throw new Error('busy')
    if (order.id === 3) throw new DeliveryException(new DeadLetter('no such customer'))
  }

  async price({ article }: { article: string }): Promise<{ price: number }> {
    if (article !== 'tea') throw new RpcException(`there is no ${article}`)
    return { price: 5 }
  }
}

class App {}

/** Decorates a method as Nest's compiler settings do, which differ from ours. */
function decorate(decorator: unknown, name: keyof Shop): void {
  const descriptor = Object.getOwnPropertyDescriptor(Shop.prototype, name)!
  ;(decorator as MethodDecorator)(Shop.prototype, name, descriptor)
}
decorate(EventPattern('Orders'), 'bill')
Payload()(Shop.prototype, 'bill', 0)
Ctx()(Shop.prototype, 'bill', 1)
decorate(MessagePattern('PriceAsked'), 'price')
Controller()(Shop)
Module({ controllers: [Shop] })(App)

t.test('a NestJS application receives events and replies to requests', async t => {
  await using cluster = await startCluster()
  const nameServers = cluster.address
  const strategy = new LedgerMQServer({ group: 'shop', nameServers, onError: () => {} })
  const dead = new Collector<string>()
  strategy.on('deadLetter', ({ reason }: { reason: string }) => dead.add(reason))
  const app = await NestFactory.createMicroservice(App, { strategy, logger: false })
  await app.listen()
  const client = new LedgerMQClient({ nameServers })

  await firstValueFrom(client.emit('Orders', { id: 1 }))
  t.strictSame(await billed.reach(1), ['order 1, delivery 1'])
  await firstValueFrom(client.emit('Orders', { id: 3 }))
  t.strictSame(await dead.reach(1), ['no such customer'])
  await firstValueFrom(client.emit('Orders', { id: 2 }))
  await billed.reach(3)
  const moving = setInterval(() => cluster.advance(10_000), 20)
  await billed.reach(4)
  clearInterval(moving)
  t.strictSame(billed.items.slice(2), ['order 2, delivery 1', 'order 2, delivery 2'])

  t.strictSame(await firstValueFrom(client.send('PriceAsked', { article: 'tea' })), { price: 5 })
  await t.rejects(firstValueFrom(client.send('PriceAsked', { article: 'gold' })), {
    message: /there is no gold/
  })
  await client.close()
  await app.close()
})
