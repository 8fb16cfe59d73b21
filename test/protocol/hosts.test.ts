// tier: fast
import t from 'tap'
import { decodeHost, encodeHost, hostText, parseHostText } from '../../src/protocol/index.ts'

t.test('hosts convert both ways, IPv6 shortened, mapped IPv4 as IPv4', async t => {
  const cases: [string, string][] = [
    ['127.0.0.1', '7f00000100002a9f'],
    ['::ffff:10.1.2.3', '0a01020300002a9f'],
    ['::1', '0000000000000000000000000000000100002a9f'],
    ['2001:db8::8:800:200c:417a', '20010db80000000000080800200c417a00002a9f'],
    ['fe80::1%eth0', 'fe80000000000000000000000000000100002a9f'],
    ['1:2:3:4:5:6:7:8', '0001000200030004000500060007000800002a9f'],
    ['64:ff9b::192.0.2.33', '0064ff9b0000000000000000c000022100002a9f']
  ]
  const shown = [
    '127.0.0.1',
    '10.1.2.3',
    '::1',
    '2001:db8::8:800:200c:417a',
    'fe80::1',
    '1:2:3:4:5:6:7:8',
    '64:ff9b::c000:221'
  ]
  for (const [i, [address, hex]] of cases.entries()) {
    t.equal(encodeHost(address, 10_911).toString('hex'), hex)
    t.strictSame(decodeHost(Buffer.from(hex, 'hex')), { address: shown[i], port: 10_911 })
  }
  t.equal(decodeHost(Buffer.from(`${'00'.repeat(16)}00000001`, 'hex')).address, '::')
  t.equal(decodeHost(Buffer.from(`0001${'00'.repeat(12)}000000000001`, 'hex')).address, '1::')
  for (const bad of [
    '',
    'localhost',
    '1.2.3',
    '1.2.3.256',
    '1:2',
    '1::2::3',
    '1:2:3:4:5:6:7:8:9',
    ':::',
    'g::1',
    '::1]/x['
  ]) {
    t.throws(() => encodeHost(bad, 1), { name: 'RangeError' }, bad)
  }
  t.equal(hostText({ address: '::1', port: 5 }), '[::1]:5')
  t.strictSame(parseHostText('[::1]:5'), { address: '::1', port: 5 })
  t.strictSame(parseHostText('broker-a:10911'), { address: 'broker-a', port: 10_911 })
  for (const bad of ['', 'x', ':5', 'x:', 'x:70000', 'x:1a']) t.equal(parseHostText(bad), null, bad)
})
