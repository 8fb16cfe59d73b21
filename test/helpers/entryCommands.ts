import { ENTRY_HEADER_BYTES, type Entry, EntryKind } from '../../src/raft/index.ts'
import type { Command } from '../../src/store/index.ts'
import {
  decodeCommands,
  FLAG_COMMANDS_TRAILER,
  TRAILER_LENGTH_BYTES,
  trailerStart
} from '../../src/store/tables/commandCodec.ts'

/** Returns an entry's commands, including those that follow its messages. */
export function commandsOf({ kind, flags, bytes }: Entry): Command[] {
  if (kind === EntryKind.commands) return decodeCommands(bytes, ENTRY_HEADER_BYTES, bytes.length)
  if (kind !== EntryKind.messages || (flags & FLAG_COMMANDS_TRAILER) === 0) return []
  const start = trailerStart(bytes, ENTRY_HEADER_BYTES)
  return decodeCommands(bytes, start, bytes.length - TRAILER_LENGTH_BYTES)
}
