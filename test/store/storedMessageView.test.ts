// tier: fast
import t from 'tap'
import { encodeHost, writeStoredMessage } from '../../src/protocol/index.ts'
import { StoredMessageView } from '../../src/store/storedMessageView.ts'
import { generator } from '../helpers/generator.ts'

function stored(properties: string): Buffer {
  const bytes = Buffer.alloc(1024)
  const size = writeStoredMessage(bytes, 0, {
    topicBytes: Buffer.from('T'),
    queueId: 3,
    flag: 0,
    queueOffset: 2 ** 40 + 1,
    sysFlag: 0,
    bornTimestamp: 1,
    bornHost: encodeHost('127.0.0.1', 1),
    storeTimestamp: 1_795_216_962_480,
    storeHost: encodeHost('::1', 2),
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: Buffer.from('body'),
    properties: Buffer.from(properties)
  })
  // The next bytes in the log begin with the byte that ends a name.
  bytes[size] = 1
  return bytes.subarray(0, size + 1)
}

t.test(
  'finds tags, keys, the unique key and light message queues at any position, and the last of duplicates',
  async t => {
    const random = generator(11)
    const below = (limit: number): number => Math.floor(random() * limit)
    const names = [
      'TAGS',
      'KEYS',
      'UNIQ_KEY',
      'UNIQ_KEYS',
      'UNIQ',
      'TAG',
      'TAGSX',
      'KEY',
      '',
      'WAIT',
      'INNER_MULTI_DISPATCH',
      'INNER_MULTI_DISPATCHED',
      'INNER_MULTI_QUEUE_OFFSET',
      'INNER_MULTI_QUEUE',
      'INNE'
    ]
    const view = new StoredMessageView()
    for (let round = 0; round < 2_000; round++) {
      const expected = new Map<string, string>()
      let text = ''
      for (let pairs = below(6); pairs > 0; pairs--) {
        const name = names[below(names.length)]!
        const value = 'v'.repeat(below(4)) + String(round)
        const hasValue = below(8) > 0
        text += hasValue ? `${name}\u0001${value}` : name
        if (hasValue) expected.set(name, value)
        // The last one may lack its end.
        if (pairs > 1 || below(2) === 0) text += '\u0002'
      }
      const bytes = stored(text)
      t.equal(view.read(bytes, 0, bytes.length - 1), null)
      view.scanProperties()
      const found = (start: number, end: number): string | undefined =>
        end > start ? bytes.toString('latin1', start, end) : undefined
      const got = [
        found(view.tagsStart, view.tagsEnd),
        found(view.keysStart, view.keysEnd),
        found(view.uniqueKeyStart, view.uniqueKeyEnd),
        found(view.lightNamesStart, view.lightNamesEnd),
        found(view.lightOffsetsStart, view.lightOffsetsEnd)
      ]
      const all = [
        'TAGS',
        'KEYS',
        'UNIQ_KEY',
        'INNER_MULTI_DISPATCH',
        'INNER_MULTI_QUEUE_OFFSET'
      ].map(name => expected.get(name))
      t.same(got, all, JSON.stringify(text))
    }
  }
)

t.test('truncated or damaged data is reported, and never read beyond its end', async t => {
  const view = new StoredMessageView()
  const whole = stored('TAGS\u0001A\u0002')
  const size = whole.length - 1
  t.equal(view.read(whole, 0, size), null)
  t.match(view, { queueId: 3, queueOffset: 2 ** 40 + 1, storeTimestamp: 1_795_216_962_480 })
  for (let end = 0; end < size; end++) {
    const cut = Buffer.from(whole.subarray(0, end))
    t.type(view.read(cut, 0, end), 'string')
    if (end < 4) continue
    cut.writeInt32BE(end, 0)
    t.type(view.read(cut, 0, end), 'string', `a message of ${end} bytes`)
  }
})
