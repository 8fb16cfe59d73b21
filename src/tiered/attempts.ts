/**
 * Chooses object names so that no part name is written twice (R-H9). A timed-out upload may still
 * be open in the object store. When it ends, some stores delete or truncate the object of that
 * name, even if a later upload has completed it.
 */
import type { StoredSegment, TieredHost } from '../store/parts.ts'
import { PART_BYTES, type Range } from './layout.ts'

/** At one attempt every 15 s, these last for eight years. */
const ATTEMPTS_PER_TERM = 2 ** 24

/** The attempts for the parts of one segment. */
export class SegmentAttempts {
  /** The last attempt for each part. */
  readonly #used: number[]
  readonly #first: number
  readonly #isUntouched: boolean
  readonly #allocateAttempt: () => number
  /** Parts for which this object has begun an attempt. */
  readonly #begun = new Set<number>()
  /** Parts whose last attempt is not referenced by any record. */
  readonly #unpublished = new Set<number>()

  /** `isUntouched`: no leader can have begun to upload the segment. */
  constructor(
    first: number,
    used: readonly number[],
    isUntouched: boolean,
    allocateAttempt: () => number
  ) {
    this.#used = [...used]
    this.#first = first
    this.#isUntouched = isUntouched
    this.#allocateAttempt = allocateAttempt
  }

  last(part: Range): number {
    this.#used[this.#indexOf(part)] ??= 0
    return this.#used[this.#indexOf(part)]!
  }

  /**
   * Returns whether only this member knows the last attempt, so that its objects may be removed.
   */
  isDisposable(part: Range): boolean {
    return this.#unpublished.has(this.#indexOf(part))
  }

  next(part: Range): number {
    const index = this.#indexOf(part)
    const isFirst = this.#isUntouched && !this.#begun.has(index)
    this.#begun.add(index)
    if (isFirst) return this.last(part)
    const attempt = this.#allocateAttempt()
    this.#unpublished.add(index)
    this.#used[index] = attempt
    return attempt
  }

  /** Returns the attempts for a record. That may be committed even if proposing it fails. */
  publish(): number[] {
    this.#unpublished.clear()
    return [...this.#used]
  }

  #indexOf({ first }: Range): number {
    return (first - this.#first) / PART_BYTES
  }
}

export class Attempts {
  /** No attempt of this member, or of an earlier leader, is higher. Those of later leaders are. */
  highest = 0
  readonly #host: Pick<TieredHost, 'tables'>
  #term = 0
  #current: { key: string; stored: StoredSegment | null; attempts: SegmentAttempts } | null = null
  /** Key of the segment that became the next one in this term, until its upload begins. */
  #untouched: string | null = null

  constructor(host: Pick<TieredHost, 'tables'>) {
    this.#host = host
  }

  /** Called before each step, with a term in which this member leads. */
  enterTerm(term: number): void {
    if (term === this.#term) return
    this.#term = term
    this.highest = Math.max(this.highest, term * ATTEMPTS_PER_TERM)
    this.#current = null
    this.#untouched = null
  }

  /** Called when this leader has recorded a segment or a folder. No leader has uploaded past it. */
  advance(): void {
    const { head } = this.#host.tables.tiered
    this.#current = null
    this.#untouched = head === null ? null : `${head.folder} ${head.stored}`
  }

  /** Returns the attempts of a segment. `stored`: its record, if it is being repaired. */
  of(folder: string, first: number, stored: StoredSegment | null): SegmentAttempts {
    const key = `${folder} ${first}`
    if (this.#current?.key === key && this.#current.stored === stored) return this.#current.attempts
    const isUntouched = this.#untouched === key
    if (isUntouched) this.#untouched = null
    const used = stored?.attempts ?? []
    const attempts = new SegmentAttempts(first, used, isUntouched, this.allocateAttempt)
    this.#current = { key, stored, attempts }
    return attempts
  }

  /** Returns a new attempt number. */
  readonly allocateAttempt = (): number => ++this.highest
}
