// tier: fast
import { readFileSync } from 'node:fs'
import t from 'tap'
import { ledgerRecordAt } from '../../src/migration/files/records.ts'
import { LedgerLink } from '../../src/migration/live/links/ledgerLink.ts'
import { LedgerMember } from '../../src/migration/live/links/ledgerMember.ts'
import { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { decodeStoredMessage, response } from '../../src/protocol/index.ts'
import { RemotingClient, RemotingServer } from '../../src/remoting/index.ts'
import { platform } from '../broker/helpers.ts'

/**
 * Responses of a real member: METADATA, then GET for entries 0 to 6, of which the last does not
 * exist.
 */
const [metadata = '', ...entries] = readFileSync(
  'test/vectors/dledger/answers-4.9.7.jsonl',
  'utf8'
).split('\n')
/** End of the six entries. */
const END = 1_185

t.test('the log as a 4.9.7 member reports it', async t => {
  const { clock, network } = platform
  const server = new RemotingServer({ clock, network, logger: silentLogger, port: 0 })
  server.handle(50_000, () => response(200, null, null, Buffer.from(metadata)))
  server.handle(50_002, ({ body }) => {
    const { beginIndex } = JSON.parse(String(body)) as { beginIndex: number }
    return response(200, null, null, Buffer.from(entries[Math.min(beginIndex, 6)]!))
  })
  await server.start()
  const client = new RemotingClient({ clock, network, logger: silentLogger })
  t.teardown(() => Promise.all([server.stop(), client.close()]))
  const settings = new Map([
    ['dLegerSelfId', 'n0'],
    ['dLegerGroup', 'RaftNode00'],
    ['dLegerPeers', `n1-10.0.0.1:40911;n0-10.0.0.2:${server.port}`]
  ])
  const member = new LedgerMember('127.0.0.1', settings, client)
  t.equal(await member.leaderId(), 'n0')

  const broker = new RemoteBroker('127.0.0.1:1', client, null)
  broker.log = () => Promise.resolve({ start: 0, end: END, notQueued: 0 })
  /** Returns the bodies that follow a copy which ended at `position`. */
  const read = async (position: number, term = 1): Promise<string[]> => {
    const copied = { position, term }
    const link = await LedgerLink.open({ clock, broker, member, position, copied })
    const chunks: Buffer[] = []
    const until = END - link.start
    while (chunks.reduce((sum, { length }) => sum + length, 0) < until)
      chunks.push(Buffer.from(await link.read()))
    t.equal(await link.endsAt(END), true)
    link.close()
    const bytes = Buffer.concat(chunks)
    const bodies: string[] = []
    for (let at = 0; at < bytes.length; ) {
      const step = ledgerRecordAt(bytes, at, link.start + at)
      if (step === null || step === 'end' || 'blankEnd' in step || step.messageAt === null)
        throw new Error(`no message at ${link.start + at}`)
      bodies.push(decodeStoredMessage(bytes.subarray(step.messageAt)).body.toString())
      at = step.next
    }
    return bodies
  }
  const bodies = [0, 1, 2, 3, 4, 5].map(i => `hello ${'x'.repeat(i * 7)}`)
  t.strictSame(await read(0, 0), bodies)
  t.strictSame(await read(367), bodies.slice(1), 'from the last copied entry')
  t.strictSame(await read(367 + 48), bodies.slice(1), 'also if the next message is named')
  t.strictSame(await read(END), bodies.slice(5))
  await t.rejects(read(367, 0), /has lost messages/, 'the last entry is of a later term')
  await t.rejects(read(400), /has lost messages/, 'entries lie elsewhere')
})
