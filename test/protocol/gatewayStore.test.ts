// tier: fast
import t from 'tap'
import {
  decodeGatewayStore,
  encodeGatewayStore,
  encodeHost,
  GatewayHead
} from '../../src/protocol/index.ts'

t.test('messages keep their own topics and hosts, and a cut body is rejected', async t => {
  const hosts = ['10.0.0.1', '10.0.0.1', '10.0.0.2', '::1', '10.0.0.2', '10.0.0.2']
  const messages = ['Aa', 'Aa', 'Ab', 'A', '', 'Aa'].map((topic, n) => ({
    topic,
    spread: n,
    bornTimestamp: 1_800_000_000_000 + n,
    bornHost: encodeHost(hosts[n]!, 1),
    properties: Buffer.from('p'.repeat(n)),
    body: Buffer.from(String(n)),
    account: ''
  }))
  const bytes = encodeGatewayStore(GatewayHead.of({ gateway: 'g' }), messages)
  t.strictSame(decodeGatewayStore(bytes).messages, messages)
  t.throws(() => decodeGatewayStore(bytes.subarray(0, -15)), { code: 'LMQ_BAD_BODY' })
})
