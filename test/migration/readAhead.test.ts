// tier: fast
import t, { type Test } from 'tap'
import { ledgerRecordAt } from '../../src/migration/files/records.ts'
import { LedgerLink } from '../../src/migration/live/links/ledgerLink.ts'
import type { LedgerMember } from '../../src/migration/live/links/ledgerMember.ts'
import type { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { platform } from '../broker/helpers.ts'
import { RecordedLog } from '../broker/recordedLog.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'

const HEADER_BYTES = 48
const MESSAGES = 3_000

/** The leader of a DLedger group, whose queues may differ from its log. */
class Leader {
  readonly log = new RecordedLog([], true)
  /** The records that each queue serves, by `topic/queueId`. */
  readonly queues = new Map<string, RecordedLog['records']>()
  readonly terms: number[] = []
  term = 1
  committed: number | null = null
  isDeposed = false
  entryRequests = 0
  readonly #random: SeededRandom

  constructor(seed: number) {
    this.#random = SeededRandom.ofHistory(seed)
  }

  add(count: number, topics: readonly string[]): void {
    for (let n = 0; n < count; n++) {
      const [topic, queueId] = [this.#random.pick(topics), this.#random.int(0, 1)]
      const queue = this.queues.get(`${topic}/${queueId}`) ?? []
      const body = Buffer.alloc(this.#random.int(1, 600), String(n))
      this.log.add(topic, queueId, body, '', { queueOffset: queue.length })
      queue.push(this.log.records.at(-1)!)
      this.queues.set(`${topic}/${queueId}`, queue)
      this.terms.push(this.term)
    }
  }

  open(t: Test, position = 0, term = 0): Promise<LedgerLink> {
    const broker = {
      log: async () => ({ start: 0, end: this.committed ?? this.log.end, notQueued: 0 }),
      range: async (topic: string, id: number) => ({
        first: 0,
        end: this.#queue(topic, id).length
      }),
      pull: this.#pull.bind(this)
    } as unknown as RemoteBroker
    const member = {
      id: 'n0',
      leaderId: async () => (this.isDeposed ? 'n1' : 'n0'),
      entry: this.#entry.bind(this)
    } as unknown as LedgerMember
    const copied = { position, term }
    const opened = LedgerLink.open({ clock: platform.clock, broker, member, position: 0, copied })
    t.teardown(async () => (await opened).close())
    return opened
  }

  #queue(topic: string, queueId: number): RecordedLog['records'] {
    return this.queues.get(`${topic}/${queueId}`) ?? []
  }

  /** Responds in random order, and sometimes with fewer messages. */
  async #pull(topic: string, queueId: number, offset: number, count: number) {
    for (let turns = this.#random.int(1, 4); turns > 0; turns--) await new Promise(setImmediate)
    if (topic === 'Forbidden') throw new Error('no permission')
    const found = this.#queue(topic, queueId).slice(offset, offset + this.#random.pick([count, 8]))
    const bytes = found.map(({ at, size }) => this.log.bytes.subarray(at, at + size))
    return { bytes: Buffer.concat(bytes), next: offset + found.length }
  }

  async #entry(index: number): ReturnType<LedgerMember['entry']> {
    await new Promise(setImmediate)
    this.entryRequests += 1
    if (this.isDeposed) throw new Error('not the leader')
    const record = this.log.records[index]
    if (record === undefined) return 'behind'
    const { at, size } = record
    const body = this.log.bytes.subarray(at, at + size)
    const place = { pos: at - HEADER_BYTES, size: size + HEADER_BYTES }
    return { magic: 1, index, term: this.terms[index]!, ...place, body }
  }
}

/** Reads up to `end`, and returns the number of messages. Rejects if one is not the log's. */
async function readUntil(link: LedgerLink, { log }: Leader, end: number): Promise<number> {
  let bytes = Buffer.alloc(0)
  while (bytes.length < end) bytes = Buffer.concat([bytes, await link.read()])
  let count = 0
  for (let at = 0; at < bytes.length; ) {
    const step = ledgerRecordAt(bytes, at, at)
    if (step === null || step === 'end') throw new Error(`no record at ${at}`)
    if ('blankEnd' in step) {
      at = step.blankEnd
      continue
    }
    const { at: from, size } = log.records[count++]!
    if (!bytes.subarray(step.messageAt!, step.next).equals(log.bytes.subarray(from, from + size)))
      throw new Error(`another message at ${at}`)
    at = step.next
  }
  return count
}

t.test('a backlog is pulled by queue, and few entries are fetched', async t => {
  const leader = new Leader(1)
  leader.add(MESSAGES, ['A', 'B'])
  t.equal(await readUntil(await leader.open(t), leader, leader.log.end), MESSAGES)
  t.ok(leader.entryRequests < MESSAGES / 4, `${leader.entryRequests} requests for entries`)
})

t.test('the log is exact although queues are recreated, stale, deleted or unreadable', async t => {
  for (const seed of [1, 2]) {
    const leader = new Leader(seed)
    const { queues } = leader
    leader.add(MESSAGES / 3, ['Recreated', 'Stale', 'Deleted'])
    // A former follower still serves the queue of the deleted topic.
    const stale = queues.get('Stale/0')!
    queues.clear()
    leader.add(MESSAGES / 3, ['Recreated', 'Stale'])
    leader.add(MESSAGES / 3, ['Recreated', 'Forbidden'])
    queues.set('Stale/0', stale)
    t.equal(await readUntil(await leader.open(t), leader, leader.log.end), MESSAGES)
  }
})

t.test('a pulled message is not returned before it is committed', async t => {
  const leader = new Leader(1)
  leader.add(MESSAGES, ['A'])
  leader.committed = leader.log.records[2_000]!.at - HEADER_BYTES
  const link = await leader.open(t)
  t.equal(await readUntil(link, leader, leader.committed), 2_000)
  t.equal((await link.read()).length, 0)
})

t.test('terms are those of the log, through elections', async t => {
  const leader = new Leader(1)
  leader.add(MESSAGES / 2, ['A'])
  const { end: firstEnd } = leader.log
  leader.term = 2
  leader.add(MESSAGES / 2, ['A'])
  const { end, records } = leader.log
  const link = await leader.open(t, firstEnd, 1)
  t.equal(await readUntil(link, leader, end), MESSAGES, 'a copy of the first term continues')
  t.equal(link.term, 2)

  const next = records[MESSAGES / 2 + 1]!.at
  for (const position of [next, next - HEADER_BYTES])
    await t.rejects(
      readUntil(await leader.open(t, position, 1), leader, end),
      /has lost messages/,
      'the last copied entry was replaced by one of the same size'
    )

  const deposed = await leader.open(t)
  leader.isDeposed = true
  await t.rejects(readUntil(deposed, leader, end), /not the leader/)
})
