/** Planted bugs in the decision of what is kept, and in the move. */
import type { Mutant } from './mutantList.ts'

/** `file` is below store, without `.js`. A single broker finds the bug at a third of the cost. */
function bug(id: string, text: string, [file, from, to]: [string, string, string]): Mutant {
  const edits = [{ file: `store/${file}.js`, from, to }]
  return { id, bug: text, by: 'test', edits, test: 'programs/model/backlogs.test.js' }
}

export const RETENTION_BUGS: readonly Mutant[] = [
  bug('O1', 'a shortage deletes owed messages', [
    'retention/decision',
    "sacrifice === 'idle' ? marks.idleEnd : marks.owedFrom",
    'cut'
  ]),
  bug('O2', "the debts of departed readers expire with the broker's retention", [
    'retention/decision',
    'Math.min(owedFrom, Math.max(start, departed))',
    'owedFrom'
  ]),
  bug('O3', 'a shortage takes from all classes of messages at once', [
    'retention/decision',
    'total + freeBytes >= missingBytes',
    'false'
  ]),
  bug('O4', 'a backlog is rejected while the disks have much space', [
    'retention/decision',
    'DEBT_FACTOR = 8',
    'DEBT_FACTOR = 0.5'
  ]),
  bug('O5', 'a backlog grows until all topics are rejected', [
    'retention/decision',
    'Math.max(DEBT_BYTES_MIN - owed,',
    'Math.max(1,'
  ]),
  bug('O6', 'every group counts as having left', [
    'retention/debts',
    'return !activity().isActive(',
    'return true || !activity().isActive('
  ]),
  bug('O7', 'a debt begins after its first message', [
    'retention/debts',
    'Math.max(offset, queue.minOffset)',
    'Math.max(offset + 1, queue.minOffset)'
  ]),
  bug('O8', 'a long reserve.time is no debt', [
    'retention/debts',
    'timeToLiveMs(tables.topics.get(topic)) > Math.max(0, reservedMs)',
    'false'
  ]),
  bug('O9', "a queue's start replaces those of its topic's other queues", [
    'retention/plan',
    'starts.get(topic) ?? {}',
    '{}'
  ]),
  bug('O10', 'the segment with the first kept message is not listed', [
    'retention/proposal',
    'end <= movedFrom',
    'segments[at - 1].firstPosition <= movedFrom'
  ]),
  bug('O11', "a move omits the message at a queue's start", [
    'moved/keptFilter',
    'physicalOffset >= this.#start',
    'physicalOffset > this.#start'
  ]),
  bug('O12', 'a rewrite drops all messages of a file that is mostly obsolete', [
    'retention/mover',
    'const isEmpty = this.#usage.get(file)?.kept === 0',
    'const isEmpty = true'
  ]),
  bug('O13', 'a queue skips its moved messages', [
    'retention/trimmer',
    'Math.min(start, kept.startOf(topic, queueId))',
    'start'
  ]),
  bug('O14', 'obsolete files keep their space', [
    'retention/mover',
    'async reclaim(kept, trimPosition) {',
    'async reclaim(kept, trimPosition) { return new Promise(resolve => this.#host.clock.after(100, resolve));'
  ]),
  bug('O15', 'a segment is deleted while its file is not synced', [
    'moved/movedFiles',
    'await file.datasync();',
    ''
  ])
]
