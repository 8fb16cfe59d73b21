// tier: default
import t from 'tap'
import { crc32 } from '../../src/platform/index.ts'
import {
  BLANK_HEADER_BYTES,
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  encodeBlank
} from '../../src/raft/index.ts'
import { sealEntry } from '../../src/raft/log/entry.ts'
import { isRedacted, redactEntry, redactRange } from '../../src/store/checkpoint/redaction.ts'
import { decodeCommands, encodeCommand } from '../../src/store/tables/commandCodec.ts'
import type { PutValue } from '../../src/store/values/valueMap.ts'

function entryOf(
  index: number,
  position: number,
  ...values: [room: string, value: string][]
): Entry {
  const commands = values.map(([room, value]) =>
    encodeCommand({ type: 'putValue', room, key: 'k', value })
  )
  const bytes = Buffer.concat([Buffer.alloc(ENTRY_HEADER_BYTES), ...commands])
  const header = { index, position, term: 1, flags: 0, timeMs: 0, prevCrc: 0 }
  return sealEntry(bytes, { ...header, kind: EntryKind.commands, count: commands.length })
}

t.test('a redacted entry keeps its size, its CRC and its other values', async t => {
  for (let length = 0; length < 60; length++) {
    const secret = `{"password":"hush \\"密码\\" ${'x'.repeat(length)}"}`
    const values: [string, string][] = [
      ['authUsers', secret],
      ['quotas', secret],
      ['acl', secret]
    ]
    const entry = entryOf(1, 0, ...values)
    const { bytes } = redactEntry(entry)
    const found = decodeCommands(bytes, ENTRY_HEADER_BYTES, bytes.length) as PutValue[]
    t.strictSame(
      [bytes.length, crc32(bytes), ...found.map(({ value }) => isRedacted(value!) || value)],
      [entry.bytes.length, crc32(entry.bytes), true, secret, true]
    )
  }
})

t.test('a range is redacted wherever it begins and ends', async t => {
  const entries: Entry[] = []
  let position = 0
  for (const room of ['quotas', 'authUsers', 'broker']) {
    entries.push(entryOf(entries.length + 1, position, [room, 'hush '.repeat(8)]))
    position += entries.at(-1)!.bytes.length
  }
  const log = {
    async indexAt(at: number): Promise<number> {
      if (at >= position) throw new Error(`no entry at ${at}`)
      return entries.findLast(entry => entry.position <= at)!.index
    },
    readEntries: async (index: number): Promise<Entry[]> => [entries[index - 1]!]
  }
  const join = (all: Entry[]): Buffer =>
    Buffer.concat([...all.map(({ bytes }) => bytes), encodeBlank(BLANK_HEADER_BYTES)])
  const [clear, expected] = [join(entries), join(entries.map(redactEntry))]
  const wrong: string[] = []
  for (let from = 0; from < clear.length; from++)
    for (const length of [1, 8, 9, 100, clear.length]) {
      const found = await redactRange(log, from, clear.subarray(from, from + length))
      if (!found.equals(expected.subarray(from, from + length))) wrong.push(`${from}+${length}`)
    }
  t.strictSame(wrong, [])
  t.ok(clear.equals(join(entries)), "the log's own bytes are unchanged")
})
