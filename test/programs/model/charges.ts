import type { Broker } from '../../../src/broker/index.ts'
import { decodeStoredMessage } from '../../../src/protocol/index.ts'
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  type StateMachine
} from '../../../src/raft/index.ts'
import { type Command, MARKERS_TOPIC } from '../../../src/store/index.ts'
import {
  encodeCommand,
  FLAG_COMMANDS_TRAILER,
  trailerStart
} from '../../../src/store/tables/commandCodec.ts'
import { commandsOf } from '../../helpers/entryCommands.ts'

const OF_CLIENTS = /^(pop|keyed|lock|unlock|light(Takes|Acks|Subscribe)|checkTransactions)/

/**
 * Compares a leader's entries with its charges whenever it has no pending write. The sums must be
 * equal, and accounts must pay at least for the messages and the commands of clients.
 */
export function checkCharges(
  state: StateMachine,
  brokerOf: () => Broker | undefined,
  fail: (text: string) => void
): void {
  const apply = state.apply.bind(state)
  let last = { storage: {}, accounts: 0, cluster: 0 }
  let [grown, owed] = [0, 0]
  const types = new Set<string>()
  const count = (entry: Entry): void => {
    const { kind, flags, bytes } = entry
    if (kind !== EntryKind.messages && kind !== EntryKind.commands) return
    grown += bytes.length
    const hasTrailer = (flags & FLAG_COMMANDS_TRAILER) !== 0
    const messagesEnd = hasTrailer ? trailerStart(bytes, ENTRY_HEADER_BYTES) : bytes.length
    let at = ENTRY_HEADER_BYTES
    while (kind === EntryKind.messages && at < messagesEnd) {
      const { topic, totalSize } = decodeStoredMessage(bytes.subarray(at))
      types.add(topic)
      if (topic !== MARKERS_TOPIC) owed += totalSize
      at += totalSize
    }
    for (const command of commandsOf(entry)) {
      types.add(command.type)
      if (isOfClient(command)) owed += encodeCommand(command).length
    }
  }
  state.apply = entries => {
    for (const entry of entries) count(entry)
    apply(entries)
    const broker = brokerOf()
    const storage = broker?.quotas.storage
    if (!storage || !broker.term.isActive || broker.store.pendingBytes > 0) return
    const paid = storage.written.accounts - last.accounts
    const charged = paid + storage.written.cluster - last.cluster
    if (storage === last.storage && (charged !== grown || paid < owed))
      fail(
        `${charged} of ${grown} bytes were charged, ${paid} of ${owed} to accounts: ${[...types]}`
      )
    last = { storage, ...storage.written }
    grown = owed = 0
    types.clear()
  }
}

function isOfClient(command: Command): boolean {
  return command.type === 'commitOffsets'
    ? command.offsets.length > 0
    : OF_CLIENTS.test(command.type)
}
