import { inspect } from 'node:util'
import {
  type Difference,
  type Exchange,
  explainer,
  type Mismatch,
  type View
} from './comparison.ts'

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

/** The results of a run. */
export class Tally {
  /** Compared requests by name, and by encoding. */
  readonly requests = new Map<string, number>()
  readonly encodings = new Map<string, number>()
  readonly listed = new Map<Difference, number>()
  /** The first example of each kind of failure. */
  readonly failures = new Map<string, { count: number; text: string }>()
  readonly explain: (mismatch: Mismatch) => Difference | undefined
  total = 0

  constructor(differences: readonly Difference[]) {
    this.explain = explainer(differences)
  }

  /** Returns false if a mismatch is not listed. */
  record(request: string, encoding: string, mismatches: readonly Mismatch[], at: string): boolean {
    this.total++
    increment(this.requests, request)
    increment(this.encodings, encoding)
    let isListed = true
    for (const mismatch of mismatches) {
      const difference = this.explain(mismatch)
      if (difference !== undefined) increment(this.listed, difference)
      else {
        isListed = false
        this.#unlisted(mismatch, at)
      }
    }
    return isListed
  }

  fail(kind: string, describe: () => string): void {
    const known = this.failures.get(kind)
    if (known === undefined) this.failures.set(kind, { count: 1, text: describe() })
    else known.count++
  }

  hasFailed(mismatch: Mismatch): boolean {
    return this.failures.has(kindOf(mismatch))
  }

  #unlisted(mismatch: Mismatch, at: string): void {
    const { exchange, theirs, ours } = mismatch
    const { sent } = exchange
    this.fail(kindOf(mismatch), () =>
      [
        `RocketMQ ${brief(theirs, 300)}, LedgerMQ ${brief(ours, 300)}; ${at}`,
        `request:  ${brief(sent, 600)}`,
        `RocketMQ: ${brief(exchange.theirs, 1500)}`,
        `LedgerMQ: ${brief(exchange.ours, 1500)}`
      ].join('\n    ')
    )
  }
}

function increment<K>(counts: Map<K, number>, key: K): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

function kindOf({ exchange: { request, situation }, field }: Mismatch): string {
  return `${request}${situation === undefined ? '' : ` (${situation})`} ${field}`
}
