// tier: default
import t from 'tap'
import { DISK_BYTES } from '../availability/host.ts'
import { HOUR_MS, Ledger } from './ledger.ts'

const TOPICS = [
  { topic: 'Loud', reserveHours: null, group: 'fast' },
  { topic: 'Quiet', reserveHours: null, group: 'slow' },
  { topic: 'Unread', reserveHours: null, group: null },
  { topic: 'Short', reserveHours: 1, group: 'slow' },
  { topic: 'Long', reserveHours: 720, group: null }
]
const FULL = { wasShort: true, isCalm: true }
const EMPTY = { wasShort: false, isCalm: true }
const FIRST = { queueId: 0, queueOffset: 0, messageId: 'id', offsetMessageId: 'at', name: 'm0' }

/** Returns a ledger in which each topic has one message. `shares`: of the disk, by topic. */
function ledgerOf(shares: Record<string, number> = {}) {
  const clock = { nowMs: 0 }
  const ledger = new Ledger(
    TOPICS,
    () => clock.nowMs,
    () => {}
  )
  for (const { topic } of TOPICS)
    ledger.acknowledged(topic, { ...FIRST, bytes: (shares[topic] ?? 0.01) * DISK_BYTES, sentMs: 0 })
  ledger.commits('Loud', 0, 1)()
  clock.nowMs = 10_000
  const deletion = (topic: string, around = FULL) => {
    return () => ledger.observe(each => (each === topic ? 1 : 0), around)
  }
  return { ledger, clock, deletion }
}

t.test('an owed message may not be deleted, however full the disks are', async t => {
  for (const topic of ['Quiet', 'Short', 'Long']) t.throws(ledgerOf().deletion(topic), /rule 2/)
})

t.test('a message may be deleted after its reserve.time', async t => {
  const { clock, deletion } = ledgerOf()
  clock.nowMs = 100 * HOUR_MS
  t.doesNotThrow(deletion('Short', EMPTY))
  t.throws(deletion('Long'), /rule 2/)
})

t.test('unexpired messages that nobody is owed are deleted only for space', async t => {
  for (const topic of ['Loud', 'Unread']) {
    t.doesNotThrow(ledgerOf().deletion(topic))
    t.throws(ledgerOf().deletion(topic, EMPTY), /although the disks had space/)
  }
})

t.test('consumed messages go before those of a topic without a reader', async t => {
  t.throws(ledgerOf({ Loud: 0.5 }).deletion('Unread'), /before \d+ bytes of consumed messages/)
})

t.test('of consumed messages, those of the largest topic go first', async t => {
  const { ledger, deletion } = ledgerOf({ Loud: 0.5 })
  ledger.commits('Quiet', 0, 1)
  t.throws(deletion('Quiet'), /before the much larger Loud/)
})

t.test('the debt of a group that has left goes only for space, unless it is protected', async t => {
  const departed = () => {
    const made = ledgerOf()
    made.clock.nowMs = 73 * HOUR_MS
    return made
  }
  t.doesNotThrow(departed().deletion('Quiet'))
  t.throws(departed().deletion('Quiet', EMPTY), /although the disks had space/)
  const guarded = departed()
  guarded.ledger.decided('Quiet', 'protected')
  t.throws(guarded.deletion('Quiet'), /rule 2/)
  const returned = departed()
  returned.ledger.commits('Quiet', 0, 0)()
  returned.deletion('none')()
  t.throws(returned.deletion('Quiet'), /rule 2/)
})

t.test('a read must return each owed message with its offset and ids', async t => {
  const read = (messages: (typeof FIRST)[]) => () =>
    ledgerOf().ledger.read('Quiet', { queueId: 0, from: 0, to: 1 }, messages, FULL)
  t.doesNotThrow(read([FIRST]))
  t.throws(read([]), /rule 2/)
  t.throws(read([{ ...FIRST, offsetMessageId: 'elsewhere' }]), /is read as/)
})

t.test(
  'only the largest debt is rejected, with its remedy, and only if debts are large',
  async t => {
    const remedy = 'mqadmin releaseBacklog -g slow -t Quiet'
    const { ledger } = ledgerOf({ Quiet: 0.6 })
    t.doesNotThrow(() => ledger.rejected('Quiet', remedy))
    t.throws(() => ledger.rejected('Quiet', 'The disk is full'), /names no remedy/)
    t.throws(() => ledger.rejected('Loud', remedy), /Loud is rejected/)
    t.throws(() => ledgerOf({ Quiet: 0.3 }).ledger.rejected('Quiet', remedy), /Quiet is rejected/)
  }
)
