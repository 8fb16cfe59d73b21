import type { MessageQueue } from '../../client/index.ts'
import { getOrInsert } from '../../platform/index.ts'

/** Formats positions as `broker:offset,offset;broker:offset`, with the offsets by queue id. */
export function positionText(positions: readonly (readonly [MessageQueue, number])[]): string {
  const brokers = new Map<string, number[]>()
  for (const [{ brokerName, queueId }, offset] of positions)
    getOrInsert(brokers, brokerName, () => [])[queueId] = offset
  return Array.from(brokers, ([broker, offsets]) => `${broker}:${offsets.join(',')}`).join(';')
}

/** Parses formatted positions. The position of a queue is null if the text has none. */
export function positionsOf(text: string): (queue: MessageQueue) => number | null {
  const brokers = new Map(
    text.split(';').map(part => {
      const [broker = '', offsets = ''] = part.split(':')
      return [broker, offsets.split(',')]
    })
  )
  return ({ brokerName, queueId }) => {
    const offset = brokers.get(brokerName)?.[queueId] ?? ''
    return /^\d+$/.test(offset) && Number.isSafeInteger(Number(offset)) ? Number(offset) : null
  }
}
