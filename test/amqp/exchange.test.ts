// tier: default
import t, { type Test } from 'tap'
import { type ForwardedMessage, type Notice, SelectorHandoff } from '../../src/amqp/exchange.ts'
import type { PoppedMessage } from '../../src/client/parts.ts'
import type { Feed } from '../../src/gateway/index.ts'
import { GatewayNotices } from '../../src/gateway/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { platform } from '../broker/helpers.ts'

const { clock } = platform

function noticesOf(
  id: string,
  secret = 'of the gateways',
  store = (_: string): unknown => null
): GatewayNotices<Notice> {
  return new GatewayNotices({ id, topic: 'T', secret, clock, store })
}

const you = noticesOf('you')

/** An exchange whose feed has ten messages that nobody here selects. */
function start(t: Pick<Test, 'teardown'>) {
  const reported: Record<string, unknown>[] = []
  const taken: unknown[] = []
  const waiting = Array.from({ length: 10 }, (_, i) => ({
    message: { offsetMessageId: `${i}`, queue: { brokerName: 'b' }, handle: `h${i}` },
    failures: 0
  }))
  const feed = {
    consumers: new Set([{ selector: '' }]),
    capacity: 2,
    get hasUnmatched() {
      return waiting.length > 0
    },
    forward: (_: unknown, countMax: number) => waiting.splice(0, countMax),
    take: (messages: readonly unknown[]) => taken.push(...messages)
  }
  const exchange = new SelectorHandoff({
    id: 'me',
    notices: noticesOf('me', undefined, notice =>
      reported.push(JSON.parse(notice.slice(notice.indexOf(' '))))
    ),
    clock,
    logger: silentLogger,
    feedOf: () => feed as unknown as Feed,
    read: async ({ handle }: ForwardedMessage) => {
      if (handle === 'lost') throw new Error('it was deleted')
      return { handle } as PoppedMessage
    }
  })
  t.teardown(() => exchange.close())
  return { exchange, feed, told: reported, taken }
}

t.test('only gateways can pass messages on', async t => {
  const { exchange, taken } = start(t)
  const passed = { offsetMessageId: '1', brokerName: 'b', failures: 0 }
  const messages = ['lost', 'found'].map(handle => ({ ...passed, handle }))
  const notice = { kind: 'pass', to: 'me', group: 'g', messages } as const
  await exchange.onNotice(noticesOf('you', 'a guess').sign(notice))
  await exchange.onNotice(JSON.stringify(notice))
  t.strictSame(taken, [])
  const signed = you.sign(notice)
  await exchange.onNotice(signed)
  await exchange.onNotice(signed)
  t.strictSame(taken, [{ handle: 'found' }], 'once, and one that is lost holds up no other')
})

t.test('a gateway gets no more messages than its capacity', async t => {
  const { exchange, told } = start(t)
  await exchange.onNotice(you.sign({ kind: 'tell', group: 'g', selectors: [''], room: 3 }))
  t.match(told, [{ kind: 'pass', to: 'you', messages: { length: 3 } }])
  while (told.length < 2) await new Promise(resolve => setTimeout(resolve, 5))
  t.match(told[1], { kind: 'ask', group: 'g' }, 'and is asked again for the rest')
})

t.test('a full gateway responds once it has capacity', async t => {
  const { exchange, feed, told } = start(t)
  feed.capacity = 0
  await exchange.onNotice(you.sign({ kind: 'ask', group: 'g' }))
  t.strictSame(told, [])
  feed.capacity = 2
  exchange.capacityFreed('g')
  exchange.capacityFreed('g')
  t.match(told, [{ kind: 'tell', selectors: [''], room: 2 }])
  t.equal(told.length, 1)
})
