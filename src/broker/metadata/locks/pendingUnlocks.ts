import type { CommandResult, QueueRef } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

/** Queues whose locks a command of this term may still release. */
export class PendingUnlocks {
  /** The number of the last unlock by group and queue, the oldest first. */
  readonly #numbers = new Map<string, number>()
  #lastNumber = 0

  static of(term: LeaderTerm): PendingUnlocks {
    return term.find(PendingUnlocks) ?? term.hold(new PendingUnlocks())
  }

  has(group: string, queue: QueueRef): boolean {
    return this.#numbers.has(lockKey(group, queue))
  }

  /** Records an unlock that is about to be proposed. */
  add(group: string, queues: readonly QueueRef[]): void {
    this.#lastNumber += 1
    for (const queue of queues) {
      this.#numbers.delete(lockKey(group, queue))
      this.#numbers.set(lockKey(group, queue), this.#lastNumber)
    }
  }

  /** Awaits a command that was just proposed. All earlier unlocks, even timed out, precede it. */
  async clearAfter(command: Promise<CommandResult>): Promise<CommandResult> {
    const last = this.#lastNumber
    const result = await command
    for (const [key, number] of this.#numbers) {
      if (number > last) break
      this.#numbers.delete(key)
    }
    return result
  }
}

export function lockKey(group: string, { topic, queueId }: QueueRef): string {
  return `${group}@${topic}@${queueId}`
}
