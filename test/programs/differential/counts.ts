import { inspect } from 'node:util'
import {
  type Difference,
  type Exchange,
  explainer,
  type Mismatch,
  type View
} from './comparison.ts'

/** A scenario, and the number of requests that it has compared so far. */
export interface At {
  readonly seed: number
  readonly requests: number
}

function brief(value: unknown, characters: number): string {
  const options = { depth: 6, breakLength: Infinity, compact: true, maxStringLength: 200 }
  return inspect(value, options).slice(0, characters)
}

/** Describes an exchange in one line, with the offsets of its messages. */
export function describe({ request, sent, theirs, ours }: Exchange): string {
  const [left, right] = [theirs, ours].map(({ code, header, messages }) =>
    brief({ code, ...header, messages: messages?.map((each: View) => each.queueOffset) }, 400)
  )
  return `${request} ${brief(sent, 400)}; RocketMQ ${left}; LedgerMQ ${right}`
}

/** Prints lines as TAP comments. */
export function note(text: string): void {
  console.log(text.replace(/^/gm, '# '))
}

/** The results of a run. Seeds and failures are printed as they occur. */
export class Counts {
  /** Compared requests by name, and by encoding. */
  readonly requests = new Map<string, number>()
  readonly encodings = new Map<string, number>()
  readonly listed = new Map<Difference, number>()
  /** The kinds of failures of each seed that has any. */
  readonly failures = new Map<number, Set<string>>()
  readonly explain: (mismatch: Mismatch) => Difference | undefined
  total = 0
  /** The requests of the seeds that ran to their end without a failure. */
  passed = 0

  constructor(differences: readonly Difference[]) {
    this.explain = explainer(differences)
  }

  /** Returns false if a mismatch is not listed. */
  record(request: string, encoding: string, mismatches: readonly Mismatch[], at: At): boolean {
    this.total++
    increment(this.requests, request)
    increment(this.encodings, encoding)
    let isListed = true
    for (const mismatch of mismatches) {
      const difference = this.explain(mismatch)
      if (difference !== undefined) increment(this.listed, difference)
      else {
        isListed = false
        this.fail(at, kindOf(mismatch), () => details(mismatch))
      }
    }
    return isListed
  }

  /** Prints a failure, unless its seed has had one of this kind. */
  fail({ seed, requests }: At, kind: string, describe: () => string): void {
    const kinds = this.failures.get(seed) ?? new Set()
    if (!kinds.has(kind)) note(`UNLISTED seed ${seed}, request ${requests}, ${kind}: ${describe()}`)
    this.failures.set(seed, kinds.add(kind))
  }

  hasFailed(seed: number, mismatch: Mismatch): boolean {
    return this.failures.get(seed)?.has(kindOf(mismatch)) ?? false
  }

  end({ seed, requests }: At, isComplete: boolean): void {
    const hasFailed = this.failures.has(seed)
    if (isComplete && !hasFailed) this.passed += requests
    const outcome = hasFailed ? 'failed' : isComplete ? 'passed' : 'stopped'
    note(`seed ${seed} ${outcome}: ${requests} requests`)
  }
}

function details({ exchange, theirs, ours }: Mismatch): string {
  return [
    `RocketMQ ${brief(theirs, 300)}, LedgerMQ ${brief(ours, 300)}`,
    `request:  ${brief(exchange.sent, 600)}`,
    `RocketMQ: ${brief(exchange.theirs, 1500)}`,
    `LedgerMQ: ${brief(exchange.ours, 1500)}`
  ].join('\n    ')
}

function increment<K>(counts: Map<K, number>, key: K): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

function kindOf({ exchange: { request, situation }, field }: Mismatch): string {
  return `${request}${situation === undefined ? '' : ` (${situation})`} ${field}`
}
