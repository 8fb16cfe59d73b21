// tier: default
import t from 'tap'
import { GatewayNotices } from '../../src/gateway/index.ts'
import { platform } from '../broker/helpers.ts'

interface Notice {
  readonly text: string
}

function gateway(id: string, more: { topic?: string; secret?: string; lateMs?: number } = {}) {
  const { topic = 'Notices', secret = 's', lateMs = 0 } = more
  const clock = { ...platform.clock, wallMs: () => 1_700_000_000_000 + lateMs }
  return new GatewayNotices<Notice>({ id, topic, secret, clock, store: () => {} })
}

t.test('a notice reaches the other gateways once', async t => {
  const sender = gateway('a')
  const reader = gateway('b')
  const [first, second] = [sender.sign({ text: 'x' }), sender.sign({ text: 'y' })]
  t.match(reader.read(first), { text: 'x', from: 'a' })
  t.match(reader.read(second), { text: 'y' })
  for (const copy of [first, second]) t.throws(() => reader.read(copy), /stored again/)
  t.equal(sender.read(first), null, 'its own')
  t.match(reader.read(gateway('c').sign({ text: 'z' })), { text: 'z', from: 'c' })
})

t.test('a notice is rejected if it is forged, from elsewhere or old', async t => {
  const reader = gateway('b')
  const read = (signed: string) => () => reader.read(signed)
  const signed = gateway('a').sign({ text: 'x' })
  t.throws(read(signed.replace('"x"', '"y"')), /same account/)
  t.throws(read('{"text":"x"}'), /same account/)
  t.throws(read(''), /same account/)
  t.throws(read(gateway('a', { secret: 'guess' }).sign({ text: 'x' })), /same account/)
  t.throws(read(gateway('a', { topic: 'Other' }).sign({ text: 'x' })), /same account/)
  // A gateway that has started since then does not know the last notice.
  t.throws(() => gateway('b', { lateMs: 61_000 }).read(signed), /61000 ms old/)
})

t.test('notices pass again when clocks that were ahead are put right', async t => {
  let wallMs = 1_800_000_000_000
  const shared = { topic: 'N', secret: 's', clock: { ...platform.clock, wallMs: () => wallMs } }
  const sender = new GatewayNotices<Notice>({ ...shared, id: 'a', store: () => {} })
  const reader = new GatewayNotices<Notice>({ ...shared, id: 'b', store: () => {} })
  reader.read(sender.sign({ text: 'x' }))
  wallMs -= 8 * 3_600_000
  t.match(reader.read(sender.sign({ text: 'y' })), { text: 'y' })
})
