import { type Gap, QueueGaps } from '../../../src/protocol/index.ts'
import type { HistoryEvent, OffsetEvent, PositionEvent } from './events.ts'
import { isLeap } from './history.ts'

/** Returns the offset of the first message at or after `offset`: a queue leaps at a fork (R-F2). */
export type Resolve = (topic: string, queue: number, offset: number) => number

/** Finds the gaps among the stored messages, which are in the order of their queues. */
export function resolverOf(stored: readonly PositionEvent[]): Resolve {
  const queues = new Map<string, { end: number; gaps: Gap[] }>()
  for (const { topic, queue, offset } of stored) {
    const known = queues.get(`${topic}/${queue}`) ?? { end: 0, gaps: [] }
    queues.set(`${topic}/${queue}`, known)
    if (isLeap(known.end, offset)) known.gaps.push([known.end, offset])
    known.end = offset + 1
  }
  return (topic, queue, offset) =>
    new QueueGaps(queues.get(`${topic}/${queue}`)?.gaps ?? []).resolve(offset)
}

/** Checks that an orderly group skips no message of a queue. Repetitions are allowed. */
export function orderedDelivery(
  delivered: readonly PositionEvent[],
  orderlyGroups: ReadonlySet<string>,
  resolve: Resolve
): string[] {
  const next = new Map<string, number>()
  const found: string[] = []
  for (const { client, topic, queue, offset } of delivered) {
    if (!orderlyGroups.has(client)) continue
    const name = `${client} ${topic}/${queue}`
    const expected = resolve(topic, queue, next.get(name) ?? 0)
    if (offset > expected) found.push(`${name}: ${offset} came when ${expected} was due`)
    if (offset >= expected) next.set(name, offset + 1)
  }
  return found
}

interface Register {
  /** Highest offset whose commit was acknowledged, and highest that was requested. */
  acknowledged: number
  asked: number
  /** Highest offset that a read or a sample returned. */
  seen: number
  /** Offset that was acknowledged or seen when the current read began. */
  atLeast: number
}

/**
 * Each (group, queue) is a separate register, written with increasing offsets by one client at a
 * time. A read returns at least what was acknowledged before it began and at most what was
 * requested. Samples, whose writers are unknown, must not decrease.
 */
export function registers(events: readonly OffsetEvent[]): string[] {
  const known = new Map<string, Register>()
  const found: string[] = []
  for (const event of events) {
    const name = `${event.group} ${event.topic}/${event.queue}`
    let register = known.get(name)
    if (register === undefined) {
      register = { acknowledged: 0, asked: 0, seen: 0, atLeast: 0 }
      known.set(name, register)
    }
    const offset = event.offset ?? 0
    switch (event.op) {
      case 'commit':
        if (event.kind === 'invoke') register.asked = Math.max(register.asked, offset)
        else if (event.kind === 'ok')
          register.acknowledged = Math.max(register.acknowledged, offset)
        break
      case 'read':
        if (event.kind === 'invoke')
          register.atLeast = Math.max(register.acknowledged, register.seen)
        else if (event.kind === 'ok') {
          if (offset < register.atLeast)
            found.push(`${name}: ${offset} was read, ${register.atLeast} was there before`)
          if (offset > register.asked)
            found.push(`${name}: ${offset} was read, nobody committed more than ${register.asked}`)
          register.seen = Math.max(register.seen, offset)
        }
        break
      case 'sample':
        if (offset < register.seen) found.push(`${name}: fell from ${register.seen} to ${offset}`)
        register.seen = Math.max(register.seen, offset)
        break
    }
  }
  return found
}

/**
 * When a broker reports an offset of a push consumer's group, all messages below it must have been
 * delivered; otherwise they would be skipped.
 */
export function committedBeyondDelivery(
  events: readonly HistoryEvent[],
  resolve: Resolve
): string[] {
  const missing = new Map<string, { next: number; ahead: Set<number> }>()
  const found: string[] = []
  for (const event of events) {
    if (event.op === 'deliver') {
      const name = `${event.client} ${event.topic}/${event.queue}`
      let state = missing.get(name)
      if (state === undefined) {
        state = { next: 0, ahead: new Set() }
        missing.set(name, state)
      }
      if (event.offset >= state.next) state.ahead.add(event.offset)
      state.next = resolve(event.topic, event.queue, state.next)
      while (state.ahead.delete(state.next))
        state.next = resolve(event.topic, event.queue, state.next + 1)
    } else if (event.op === 'sample') {
      const name = `${event.group} ${event.topic}/${event.queue}`
      const delivered = resolve(event.topic, event.queue, missing.get(name)?.next ?? 0)
      if ((event.offset ?? 0) > delivered)
        found.push(`${name}: ${event.offset}, delivered without a hole up to ${delivered}`)
    }
  }
  return found
}
