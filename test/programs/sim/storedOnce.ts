import type { Entry } from '../../../src/raft/index.ts'
import { type Archived, messagesOf } from './archive.ts'
import { TOPIC } from './plan.ts'
import { OWN, RESEND_TOPIC } from './resends.ts'

/**
 * Checks that a leader does not store a call of our client again. One instance watches one opening
 * of a store, because a member knows only the send ids of the entries that it has applied since.
 */
export class StoredOnce {
  /** Terms in which this member has led. */
  readonly ledTerms = new Set<number>()
  /** Log position of each call's entry, by message id. Our client gives each call new ids. */
  readonly #positions = new Map<string, number>()

  /** Returns a violation or null. A copy before the position `readableFrom` may be repeated. */
  applied(entry: Entry, readableFrom: number): string | null {
    for (const { topic, queueId, queueOffset, properties } of messagesOf(entry).filter(isOwnSend)) {
      const id = properties.get('UNIQ_KEY')!
      const earlier = this.#positions.get(id) ?? -1
      this.#positions.set(id, entry.position)
      if (earlier >= readableFrom && this.ledTerms.has(entry.term))
        return `one call is stored twice: ${topic}/${queueId}@${queueOffset} repeats ${id}`
    }
    return null
  }
}

/** Excludes transactions, whose retries are stored again once a check has ended the first attempt. */
function isOwnSend({ topic, properties }: Archived): boolean {
  if (topic !== RESEND_TOPIC) return topic === TOPIC
  return properties.get('TAGS')!.startsWith(OWN) && !properties.has('PGROUP')
}
