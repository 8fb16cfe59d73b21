// tier: fast
import t from 'tap'
import { decodeChange, encodeChange } from '../../src/store/features/keyed/changeCodec.ts'
import type { KeyedChange, KeyOut } from '../../src/store/index.ts'

const message = { position: 2 ** 40, queueId: 3, offset: 7, deliveries: 1 }
const usual: KeyOut = {
  messages: [message],
  given: 1,
  state: 'given',
  popTime: 1_700_000_000_000,
  sinceMs: 5.5,
  visibleMs: 30_005.5,
  worker: 'w',
  attempt: 'a'
}

function changeOf(keys: KeyedChange['keys']): KeyedChange {
  return { topic: 'T', group: 'G', serial: 2, expected: [], cursor: 9, offsets: [[0, 4]], keys }
}

t.test(
  'every field of a key survives the log, also beside a key that differs only in it',
  async t => {
    const differences: Partial<KeyOut>[] = [
      { given: 0 },
      { state: 'paused' },
      { popTime: 1 },
      { sinceMs: 1 },
      { visibleMs: 1 },
      { worker: 'other' },
      { attempt: 'other' },
      { gateway: 0 },
      { isVoid: true },
      { messages: [message, message] },
      { messages: [{ ...message, failures: 0 }] },
      { messages: [{ ...message, failure: { reason: 'no', stack: '' } }] }
    ]
    const change = changeOf([
      ['done', null],
      ['waiting', { next: 1, waiting: 2 }],
      ['rewound', { next: 1, waiting: 2, isRewound: true }],
      ...differences.flatMap((more, i): KeyedChange['keys'] => [
        [`usual${i}`, { next: i, waiting: 0, out: usual }],
        [`other${i}`, { next: i, waiting: 1, out: { ...usual, ...more } }]
      ])
    ])
    t.strictSame(decodeChange(encodeChange({ change })), { change })
    t.strictSame(decodeChange(Buffer.from(JSON.stringify({ change }))), { change }, 'plain JSON')
  }
)

t.test('the keys of a pop share their delivery', async t => {
  const state = { next: 0, waiting: 0, out: usual }
  const change = changeOf(Array.from({ length: 100 }, (_, i) => [`k${i}`, state]))
  t.ok(encodeChange({ change }).length < 5_000)
})
