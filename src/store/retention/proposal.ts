/** Writes the outcome of a plan to the log. */
import type { Logger } from '../../platform/index.ts'
import type { SegmentInfo } from '../../raft/index.ts'
import { isTopic, KEPT_STARTS, listSegment, unlistSegment } from '../metadata/moved.ts'
import type { Lookups } from '../read/lookups.ts'
import type { CommandResult } from '../state/types.ts'
import type { Command } from '../tables/commands.ts'
import { isApplied } from '../values/valueMap.ts'
import type { Losses } from './losses.ts'
import type { MovedUsage } from './mover.ts'
import type { Outcome } from './plan.ts'
import { type CountingHost, lossesOfQueues } from './unconsumed.ts'

/** Commands that are proposed at once. The appender rejects too many as busy. */
const COMMANDS_PER_ROUND = 256

export interface ProposalHost extends CountingHost {
  readonly logger: Logger
  readonly lookups: Lookups
  readonly losses: Losses
  readonly moved: MovedUsage
  execute(command: Command): Promise<CommandResult>
}

export class Proposals {
  readonly #host: ProposalHost
  /** Whether the commands of a failed attempt may still be applied. */
  #mayBePending = false

  constructor(host: ProposalHost) {
    this.#host = host
  }

  /**
   * Resolves when all earlier proposals are applied or lost. Only changed starts are written, so a
   * late one could remove a start on which the next trim relies. Rejects like `execute`.
   */
  async settle(): Promise<void> {
    if (this.#mayBePending) await this.#host.execute(KEPT_STARTS.put('', null))
    this.#mayBePending = false
  }

  /** Makes the members delete the files that have nothing to keep. Rejects like `execute`. */
  async unlistEmpty(): Promise<void> {
    await this.#executeAll(this.#host.moved.emptySegments().map(unlistSegment))
  }

  /**
   * Records the losses, sets the starts, and deletes all of `segments` but the last. `mayWrite`
   * throws if the plan is stale. Resolves to whether there was anything to do, and rejects like
   * `execute`.
   */
  async propose(
    outcome: Outcome,
    segments: readonly SegmentInfo[],
    mayWrite: () => void
  ): Promise<boolean> {
    const { losses, execute } = this.#host
    const values = [...this.#changedStarts(outcome), ...(await this.#listings(outcome, segments))]
    const start = segments.length > 1 ? segments.at(-1)! : null
    const trim: Command | null = start && {
      type: 'trimPrefix',
      index: start.firstIndex,
      position: start.firstPosition
    }
    const [first = trim, ...rest] = values
    if (first === null) return false
    const lost = await lossesOfQueues(this.#host, outcome.deleted)
    mayWrite()
    this.#mayBePending = values.length > 0
    await losses.execute(first, lost)
    await this.#executeAll(rest)
    mayWrite()
    if (trim !== null && trim !== first) await execute(trim)
    this.#mayBePending = false
    return true
  }

  #changedStarts({ starts }: Outcome): Command[] {
    const { tables, readable } = this.#host
    // A topic that exists but has no queues here was not surveyed.
    const isObsolete = (topic: string): boolean =>
      !starts.has(topic) &&
      (!isTopic(topic) || !tables.topics.has(topic) || readable.queueIds(topic).length > 0)
    return [
      ...Array.from(starts, ([topic, start]) => KEPT_STARTS.put(topic, start)),
      ...[...tables.kept.starts.keys()].filter(isObsolete).map(t => KEPT_STARTS.put(t, null))
    ].filter(command => !isApplied(tables, command))
  }

  async #listings({ movedFrom }: Outcome, segments: readonly SegmentInfo[]): Promise<Command[]> {
    const commands: Command[] = []
    for (const [at, { firstPosition: end, firstIndex }] of segments.entries()) {
      if (at === 0 || end <= movedFrom) continue
      const { firstPosition: first, lastTimeMs } = segments[at - 1]!
      const storeMs = await this.#host.lookups.storeTimeFrom(firstIndex)
      commands.push(listSegment({ first, end, lastTimeMs, storeMs }))
    }
    return commands
  }

  async #executeAll(commands: readonly Command[]): Promise<void> {
    for (let at = 0; at < commands.length; at += COMMANDS_PER_ROUND)
      await Promise.all(
        commands.slice(at, at + COMMANDS_PER_ROUND).map(each => this.#host.execute(each))
      )
  }
}
