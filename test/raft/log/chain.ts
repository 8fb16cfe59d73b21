import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  sealEntry
} from '../../../src/raft/log/index.ts'

/** Entries of term 2 that follow each other. */
export function chain(count: number, firstIndex = 5, start = 4096, startCrc = 77): Entry[] {
  const entries: Entry[] = []
  let position = start
  let prevCrc = startCrc
  for (let at = 0; at < count; at += 1) {
    const bytes = Buffer.alloc(ENTRY_HEADER_BYTES + at * 10, at)
    const kind = EntryKind.messages
    const index = firstIndex + at
    const location = { index, term: 2, position, kind, flags: 0, count: 1, timeMs: 9, prevCrc }
    entries.push(sealEntry(bytes, location))
    prevCrc = bytes.readUInt32BE(60)
    position += bytes.length
  }
  return entries
}
