/**
 * Checks sends by counting calls. Neither an id nor a body identifies a send: an application may
 * send the same message twice, and is then owed two copies.
 */

/** One call of a producer's send method. An application's retry is another call. */
export interface Call {
  /** Tag, keys and body, as `copyOf` formats them. */
  readonly content: string
  readonly isTransaction: boolean
  readonly callMs: number
  readonly returnMs: number
  /** `queue@offset` from the acknowledgement; null if the call failed. */
  readonly position: string | null
}

/** A message in a queue. */
export interface Copy {
  readonly content: string
  readonly position: string
  readonly messageId: string
}

export function copyOf(message: {
  readonly queueId: number
  readonly queueOffset: number
  readonly body: Buffer
  readonly properties: ReadonlyMap<string, string>
}): Copy {
  const { queueId, queueOffset, body, properties } = message
  return {
    content: `${properties.get('TAGS')} ${properties.get('KEYS')} ${body}`,
    position: `${queueId}@${queueOffset}`,
    messageId: properties.get('UNIQ_KEY') ?? ''
  }
}

/** Returns a sentence for each acknowledged call that has no copy of its own. */
export function lostCalls(calls: readonly Call[], copies: readonly Copy[]): string[] {
  const contents = new Map(copies.map(({ position, content }) => [position, content]))
  const claimed = new Set<string>()
  const found: string[] = []
  for (const { content, position, isTransaction } of calls) {
    if (position === null || isTransaction) continue
    const stored = contents.get(position)
    if (stored !== content)
      found.push(`${content} was acknowledged at ${position}, where ${stored ?? 'nothing'} lies`)
    else if (claimed.has(position))
      found.push(`${content} was acknowledged to two calls at ${position}`)
    else claimed.add(position)
  }
  return [...found, ...lostTransactions(calls, copies)]
}

/** Like `lostCalls`, for transactions. Their acknowledgements name only the half message. */
export function lostTransactions(calls: readonly Call[], copies: readonly Copy[]): string[] {
  const unclaimed = new Map<string, number>()
  for (const { content } of copies) unclaimed.set(content, (unclaimed.get(content) ?? 0) + 1)
  const found: string[] = []
  for (const { content, position, isTransaction } of calls) {
    if (position === null || !isTransaction) continue
    const left = unclaimed.get(content) ?? 0
    if (left === 0) found.push(`${content} was committed more often than it is stored`)
    else unclaimed.set(content, left - 1)
  }
  return found
}
