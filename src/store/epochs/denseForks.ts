/**
 * The ends that queues had at forks after which their offsets stayed dense (R-F10). They are saved
 * as values, which members of older versions apply too.
 */
import { type PutValue, TEXT_VALUES, ValueMap } from '../values/valueMap.ts'

/** Keys are `<number of the fork>:<part>`. */
export const DENSE_FORKS_NAMESPACE = 'denseForks'
const PARTS = new ValueMap(DENSE_FORKS_NAMESPACE, TEXT_VALUES)
const FORKS_KEPT = 8
/** Size at which a part ends, characters. It keeps a command within the smallest entry. */
const PART_LENGTH = 16_000

/** The ends of a topic's queues by id. */
export type TopicEnds = readonly [topic: string, ends: readonly number[]]

/** Read-only view of `DenseForks`. */
export type DenseForksView = Readonly<Pick<DenseForks, 'isEmpty' | 'endsOf' | 'commandsFor'>>

export class DenseForks {
  readonly #parts = new Map<string, readonly TopicEnds[]>()
  /** For each topic, its ends at each fork. null after a change. */
  #topics: Map<string, (readonly number[])[]> | null = null

  get isEmpty(): boolean {
    return this.#parts.size === 0
  }

  /** Returns the queue's end at each fork that its topic has been through, in ascending order. */
  endsOf(topic: string, queueId: number): number[] {
    this.#topics ??= this.#byTopic()
    return (this.#topics.get(topic) ?? []).map(ends => ends[queueId] ?? 0).sort((a, b) => a - b)
  }

  /** Returns the commands that record another fork, and remove the oldest. */
  commandsFor(topics: readonly TopicEnds[]): PutValue[] {
    const keys = [...this.#parts.keys()]
    const fork = Math.max(0, ...keys.map(key => Number.parseInt(key, 10))) + 1
    const parts: string[] = ['']
    for (const topic of topics) {
      if (parts.at(-1)!.length > PART_LENGTH) parts.push('')
      parts[parts.length - 1] += `,${JSON.stringify(topic)}`
    }
    const expired = keys.filter(key => Number.parseInt(key, 10) <= fork - FORKS_KEPT)
    return [
      ...parts.map((part, at) => PARTS.put(`${fork}:${at}`, `[${part.slice(1)}]`)),
      ...expired.map(key => PARTS.put(key, null))
    ]
  }

  load(key: string, value: string | null): void {
    if (value === null) this.#parts.delete(key)
    else this.#parts.set(key, JSON.parse(value) as TopicEnds[])
    this.#topics = null
  }

  #byTopic(): Map<string, (readonly number[])[]> {
    const topics = new Map<string, (readonly number[])[]>()
    for (const part of this.#parts.values())
      for (const [topic, ends] of part) topics.set(topic, [...(topics.get(topic) ?? []), ends])
    return topics
  }
}
