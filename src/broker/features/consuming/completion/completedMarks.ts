import { retryTopic, type StoredMessage } from '../../../../protocol/index.ts'
import { COMPLETED, type Command, completedOf } from '../../../../store/index.ts'
import { Yielder } from '../../../core/largeResponses.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import type { GroupProgress } from '../delivery/mode.ts'
import { queuePositionOf } from '../delivery/queueProgress.ts'

/** Quota for marks, in characters. One takes about 50. */
const MARKS_LENGTH_MAX = 24_000_000
const SWEEP_MS = 2_000
/** Maximum number of marks that are inspected in one event loop tick. */
const SLICE_MAX = 2_000

/**
 * Hides completed messages from their group, in every delivery mode, until the consumer's usual
 * acknowledgement or commit has reached the log.
 */
export class CompletedMarks {
  readonly #broker: DeliveryContext
  readonly #limit: FairLimit

  constructor(broker: DeliveryContext) {
    this.#broker = broker
    this.#limit = broker.limits.add({
      name: 'completed messages without an acknowledgement',
      memory: { unitBytes: 4, isForConsumers: true, isInValues: true },
      ownedBy: 'group',
      usage: () => broker.store.tables.valueUsage(COMPLETED),
      max: () => MARKS_LENGTH_MAX
    })
  }

  lead(term: LeaderTerm): void {
    // After a failed sweep, the next one finds the same marks.
    const sweep = (): void =>
      void this.#sweep(term)
        .catch(() => {})
        .then(() => term.after(SWEEP_MS, sweep))
    term.after(SWEEP_MS, sweep)
  }

  /** Returns the command that marks a message, or why the group has used up its quota. */
  markOf(message: StoredMessage, origin: string, group: string): Command | string {
    if (!this.#limit.admits(group))
      return this.#limit.reason('too many completed messages await their acknowledgement')
    const own = queuePositionOf(message, group)
    // Members pull this retry topic, however they read the origin.
    const source = message.topic === retryTopic(group) ? message.topic : origin
    const mode = this.#broker.modes.forGroup(source, group)
    const { topic, queueId, offset } = mode.subQueues?.readAt(message, own) ?? own
    const position = String(message.physicalOffset)
    return completedOf(group).put(position, [source, topic, queueId, offset])
  }

  async #sweep(term: LeaderTerm): Promise<void> {
    const { store, platform } = this.#broker
    const yielder = new Yielder(platform.clock)
    for (const group of [...store.tables.valueUsage(COMPLETED).owners()]) {
      const marks = completedOf(group)
      const keys = [...marks.keys(store.tables)]
      for (let at = 0; at < keys.length; at += SLICE_MAX) {
        const slice = keys.slice(at, at + SLICE_MAX)
        const obsolete = this.#obsolete(group, slice)
        await Promise.all(obsolete.map(key => term.execute(marks.put(key, null), { group })))
        await yielder.step(slice.length)
      }
    }
  }

  /** Returns the marks whose messages are acknowledged or deleted. */
  #obsolete(group: string, keys: readonly string[]): string[] {
    const { store, modes } = this.#broker
    const { tables } = store
    const tests = new Map<string, ReturnType<GroupProgress['finishedIn']>>()
    return keys.filter(key => {
      const mark = completedOf(group).get(tables, key)
      if (mark === undefined) return false
      const [origin, topic, queueId, offset] = mark
      const position = Number(key)
      const firstKept = Math.max(tables.firstKept(topic), tables.topicEpochs.startOf(origin))
      if (position < firstKept || !tables.groups.has(group) || !tables.topics.has(origin))
        return true
      if (!tests.has(origin))
        tests.set(origin, modes.forGroup(origin, group).finishedIn(origin, group))
      return tests.get(origin)!({ group, topic, queueId, offset }, position)
    })
  }
}
