// tier: default
import t from 'tap'
import { z } from 'zod'
import {
  type Client,
  type MessageListener,
  type PushConsumer,
  type TransactionListener,
  topic
} from '../../../src/client/index.ts'

/**
 * Code that users write. The compiler is the test: it fails on code that does not compile, and on
 * an expected error that does not occur.
 */
interface Order {
  id: number
  total: number
}
const order: Order = { id: 1, total: 2 }
async function bill({ id }: Order, _signal?: AbortSignal): Promise<{ invoice: string }> {
  return { invoice: `${id}` }
}
const Orders = topic(
  'Orders',
  z.object({ id: z.number(), total: z.number(), note: z.string().default('') })
)
const Unchecked = topic<Order>('Unchecked')

export async function sends(mq: Client): Promise<void> {
  await mq.send(Orders, order)
  await mq.send(Orders, { id: 1, total: 2, note: 'x' }, { tag: 'new', keys: ['1'], delayMs: 5 })
  await mq.send(Unchecked, order, { signal: AbortSignal.timeout(5) })
  await mq.send('Anything', [order, 'text', null])
  // @ts-expect-error the total is missing
  await mq.send(Orders, { id: 1 })
  // @ts-expect-error a string is not a number
  await mq.send(Unchecked, { id: '1', total: 2 })
}

export async function asks(mq: Client): Promise<number> {
  const Price = z.object({ price: z.number() })
  const unchecked: unknown = await mq.request(Orders, order, { timeoutMs: 5 })
  await mq.request('Anything', 1, null, { timeoutMs: 5 })
  // @ts-expect-error the total is missing
  await mq.request(Orders, { id: 1 }, { timeoutMs: 5 })
  // @ts-expect-error there is no such option
  await mq.request(Orders, order, { timeout: 5 })
  const { price } = await mq.request(Orders, order, Price, { timeoutMs: 5 })
  return unchecked === null ? 0 : price
}

export async function buries(mq: Client): Promise<void> {
  for await (const { value, resend } of mq.deadLetters(Orders, 'billing')) {
    if (value !== null && value.note.length > 0) await resend()
  }
}

export async function consumes(mq: Client): Promise<PushConsumer> {
  await using _ = await mq.consume(Orders, { group: 'a' }, (given, { signal }) =>
    bill(given, signal)
  )
  await mq.consume(Unchecked, { group: 'b', concurrency: 10, retries: 5 }, async given => {
    await bill(given)
  })
  await mq.consume(Orders, { group: 'c' }, ({ note }) => note.length)
  // @ts-expect-error nothing is known of the value
  await mq.consume('Anything', { group: 'd' }, value => value.id)
  // @ts-expect-error the group is missing
  return mq.consume(Orders, {}, () => {})
}

/** Listeners of the classes: one word, several, or none, with and without a promise. */
export function listeners(take: (listener: MessageListener) => void): void {
  take(() => {})
  take(async () => {})
  take(() => 'later')
  take(async () => 'later')
  take(async ([message]) => (message?.tag === 'x' ? 'done' : 'later'))
  take(async function named() {
    await Promise.resolve()
    return 'later'
  })
  // @ts-expect-error no verdict
  take(() => 'perhaps')
}

export const transactions: TransactionListener[] = [
  { executeLocal: async () => 'commit', checkLocal: () => 'rollback' },
  {
    async executeLocal() {
      await Promise.resolve()
      return 'commit'
    },
    async checkLocal(message) {
      return message.keys.length > 0 ? 'commit' : 'unknown'
    }
  }
]

t.test('the forms above compile, which the build has checked', async t => {
  let count = 0
  listeners(() => count++)
  t.equal(count, 7)
  t.equal(transactions.length, 2)
})
