/** Builds the entries of an imported log. */
import {
  encodeProperties,
  PROPERTIES_BYTES_MAX,
  putInt32,
  putQueueOffset
} from '../../protocol/index.ts'
import { type DatedProposal, ENTRY_HEADER_BYTES, EntryKind } from '../../raft/index.ts'
import type { Command } from '../../store/index.ts'
import {
  CommandBatch,
  encodeCommand,
  PAIR_END,
  type StoredMessageView,
  stampCopies
} from '../../store/parts.ts'
import { SourceError } from './sourceLog.ts'

export const NO_PAIR: Buffer = Buffer.alloc(0)

/** Messages that keep their source bytes but get new positions. */
export class ImportedMessages implements DatedProposal {
  readonly kind = EntryKind.messages
  readonly flags = 0
  count = 0
  timeMs = 0
  readonly #bytes: Buffer
  #end = ENTRY_HEADER_BYTES

  /** `memory` holds the entry's header and the messages. */
  constructor(memory: Buffer) {
    this.#bytes = memory
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#end)
  }

  hasCapacity(bytes: number): boolean {
    return this.#end + bytes <= this.#bytes.length
  }

  /** `pair`: an encoded property to append to the message's own. */
  add(message: StoredMessageView, queueOffset: number, pair: Buffer): void {
    const { bytes, at, size, propertiesStart, propertiesEnd } = message
    const target = this.#bytes
    const to = this.#end
    target.set(bytes.subarray(at, at + size), to)
    putQueueOffset(target, to, queueOffset)
    this.#end += size
    if (pair.length > 0) {
      // RocketMQ 4.9 omits the last separator.
      if (propertiesEnd > propertiesStart && bytes[propertiesEnd - 1] !== PAIR_END)
        target[this.#end++] = PAIR_END
      target.set(pair, this.#end)
      this.#end += pair.length
      const lengthAt = to + propertiesStart - at - 2
      const length = target.readUInt16BE(lengthAt) + this.#end - to - size
      if (length > PROPERTIES_BYTES_MAX)
        throw new SourceError(
          `the message at ${message.physicalOffset} is too large for another property`
        )
      target.writeUInt16BE(length, lengthAt)
      putInt32(target, to, this.#end - to)
    }
    this.timeMs = Math.max(this.timeMs, message.storeTimestamp)
    this.count += 1
  }

  seal(bodyPosition: number): void {
    stampCopies(this.#bytes, ENTRY_HEADER_BYTES, this.count, bodyPosition)
  }
}

/** Packs consecutive messages into entries. */
export class EntryBuilder {
  readonly #bytesMax: number
  readonly #capacityMax: number
  #entry: ImportedMessages | null = null
  /** The memory that entries use in turn; empty if each gets its own. */
  readonly #reused: Buffer[]

  /**
   * `bytesMax`: size to which entries grow; `entryBytesMax`: limit for a single message. With
   * `reusesMemory`, an entry that was returned is valid only until the next `add`.
   */
  constructor(bytesMax: number, entryBytesMax: number, reusesMemory = false) {
    this.#bytesMax = bytesMax
    this.#reused = reusesMemory ? [0, 1].map(() => Buffer.allocUnsafeSlow(bytesMax)) : []
    this.#capacityMax = entryBytesMax - ENTRY_HEADER_BYTES
  }

  /** Adds a message. Returns the previous entry if that is full, otherwise null. */
  add(message: StoredMessageView, queueOffset: number, pair: Buffer): ImportedMessages | null {
    const needed = message.size + pair.length + 1
    if (needed > this.#capacityMax)
      throw new SourceError(
        `a message has ${message.size} bytes, more than a segment of the log holds: increase mappedFileSizeCommitLog`
      )
    const full = this.#entry?.hasCapacity(needed) === true ? null : this.take()
    this.#entry ??= new ImportedMessages(this.#memoryFor(ENTRY_HEADER_BYTES + needed))
    this.#entry.add(message, queueOffset, pair)
    return full
  }

  #memoryFor(bytes: number): Buffer {
    if (bytes > this.#bytesMax) return Buffer.allocUnsafeSlow(bytes)
    return this.#reused.reverse()[0] ?? Buffer.allocUnsafeSlow(this.#bytesMax)
  }

  /** Returns the entry that was filled last, null if there is none. */
  take(): ImportedMessages | null {
    const entry = this.#entry
    this.#entry = null
    return entry
  }
}

export function propertyPair(name: string, value: string): Buffer {
  return encodeProperties([[name, value]])
}

/** Encodes commands into as many entries as needed, all with the same timestamp. */
export function* commandEntries(
  commands: Iterable<Command>,
  timeMs: number,
  bytesMax: number
): Iterable<DatedProposal> {
  let batch = new CommandBatch()
  for (const command of commands) {
    const bytes = encodeCommand(command)
    if (batch.count > 0 && !batch.hasCapacity(bytes.length, bytesMax)) {
      yield dated(batch, timeMs)
      batch = new CommandBatch()
    }
    batch.addCommand(bytes, null)
  }
  if (batch.count > 0) yield dated(batch, timeMs)
}

function dated(batch: CommandBatch, timeMs: number): DatedProposal {
  batch.close()
  const { kind, flags, count, bytes } = batch
  return { kind, flags, count, bytes, timeMs, seal: () => {} }
}
