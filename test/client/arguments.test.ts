// tier: default
import t from 'tap'
import {
  ClientError,
  Producer,
  PushConsumer,
  type TransactionListener,
  TransactionProducer
} from '../../src/client/index.ts'
import { scripted } from './scriptedCluster.ts'

/** Values that a program in JavaScript may pass by mistake. */
const MISTAKES: unknown[] = [undefined, null, 5, 'x', {}, [undefined], () => {}]

t.test('with any arguments, a method either succeeds or fails with a ClientError', async t => {
  const { nameServer } = await scripted(t, 1)
  const options = {
    nameServers: nameServer.address,
    producerGroup: 'G',
    onError: () => {},
    retryWithinMs: 1
  }
  const listener = (): void => {}
  const checks: TransactionListener = { executeLocal: () => 'commit', checkLocal: () => 'commit' }
  const consumer = new PushConsumer({ ...options, group: 'G', listener })
  consumer.subscribe('T')
  const clients = [
    new Producer(options),
    new TransactionProducer({ ...options, listener: checks }),
    consumer
  ]
  for (const client of clients) {
    t.teardown(() => client.close())
    await client.start()
    const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(client)).filter(
      name => !['constructor', 'start', 'close', 'attend'].includes(name)
    )
    for (const method of methods) {
      const bound = Reflect.get(client, method) as ((...given: unknown[]) => unknown) | undefined
      if (typeof bound !== 'function') continue
      for (const mistake of MISTAKES) {
        for (const given of [[mistake], ['T', mistake], [{ topic: 'T', body: 'x' }, mistake]]) {
          try {
            await Promise.race([
              bound.apply(client, given),
              new Promise(resolve => setTimeout(resolve, 20))
            ])
          } catch (error) {
            const call = `${client.constructor.name}.${method}(${given.map(String).join(', ')})`
            if (!(error instanceof ClientError)) t.fail(`${call}: ${error}`)
          }
        }
      }
    }
    t.pass(client.constructor.name)
  }
  for (const Client of [Producer, TransactionProducer, PushConsumer]) {
    for (const mistake of [...MISTAKES, { group: 'G', nameServers: 5 }, { group: 5 }]) {
      t.throws(() => new (Client as new (given: unknown) => unknown)(mistake), {
        name: 'ClientError',
        code: 'BAD_ARGUMENT'
      })
    }
  }
})
