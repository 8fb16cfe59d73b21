// tier: fast
import t from 'tap'
import { encodePair, PropertyScan } from '../../../src/broker/produce/validation/index.ts'
import { decodeProperties } from '../../../src/protocol/index.ts'

const props = (text: string): Buffer =>
  Buffer.from(text.replaceAll('=', '\u0001').replaceAll(';', '\u0002'))

t.test('properties of a send', async t => {
  const scan = new PropertyScan()
  const take = (text: string): boolean => {
    const bytes = props(text)
    return scan.scan(bytes, 0, bytes.length)
  }

  t.test('WAIT is not stored, everything else is, in its order', async t => {
    t.equal(take('UNIQ_KEY=AB;WAIT=true;TAGS=a'), true)
    t.strictSame(
      [...decodeProperties(scan.stored)],
      [
        ['UNIQ_KEY', 'AB'],
        ['TAGS', 'a']
      ]
    )
    t.equal(take('WAITING=1;WAIT=false;'), true)
    t.strictSame([...decodeProperties(scan.stored)], [['WAITING', '1']])
  })

  t.test(
    'appended properties form separate pairs, also after text without a terminator',
    async t => {
      take('TAGS=a')
      t.equal(scan.append(encodePair('CLUSTER', 'c')), true)
      t.strictSame(
        [...decodeProperties(scan.stored)],
        [
          ['TAGS', 'a'],
          ['CLUSTER', 'c']
        ]
      )
    }
  )

  t.test('the delay level is read as Java reads it', async t => {
    for (const [text, level] of [
      ['DELAY=3', 3],
      ['KEYS=k;DELAY=18;', 18],
      ['DELAY=-1', -1],
      ['DELAY=+2', 2],
      ['DELAY=x', Number.NaN],
      ['DELAY=3s', Number.NaN],
      ['DELAY=-', Number.NaN],
      ['DELAY=2147483648', Number.NaN],
      ['DELAYED=5', 0],
      ['DELAY=', 0],
      ['', 0]
    ] as const) {
      take(text)
      t.ok(Object.is(scan.delayLevel, level), `${text} is ${scan.delayLevel}`)
    }
  })

  t.test('transactions and timers are seen, and only they', async t => {
    take('TRAN_MSG=true;TAGS=a')
    t.equal(scan.isTransaction, true)
    take('TRAN_MSG=false;TIMER_DELAY_MS=5')
    t.equal(scan.isTransaction, false)
    t.equal(scan.isTimer, true)
    take('TAGS=TRAN_MSG;TIMER_OUT_MS=5')
    t.equal(scan.isTransaction || scan.isTimer, false)
  })

  t.test('more than a stored message can hold is rejected', async t => {
    t.equal(take(`K=${'x'.repeat(32_764)};`), true)
    t.equal(scan.length, 32_767)
    t.equal(scan.append(encodePair('A', 'b')), false)
    t.equal(take(`K=${'x'.repeat(32_766)}`), false)
  })
})
