/**
 * Finds the messages that a request names. A key may select any number of them, so they come in
 * pages. A page names each message by its id, which follows it wherever it moves meanwhile.
 */
import {
  decodeStoredMessage,
  getPhysicalOffset,
  MessageProperty,
  offsetIdOf,
  SystemTopic
} from '../../../../protocol/index.ts'
import { MARKERS_TOPIC, type Store } from '../../../../store/index.ts'
import { lastSent, sendOfMarker } from '../../sending/deduplication/duplicates.ts'
import { markerName, queryOrThrow, relocatedName } from '../../sending/deduplication/markers.ts'
import { NO_BODY, type Selection, TooManyCopiesError } from './copies.ts'

/** Maximum number of records that a page inspects. */
const PAGE_MAX = 500

export interface Page {
  readonly selections: Selection[]
  /** The `after` of the next page; empty on the last one. */
  readonly next: string
}

/** A key in a topic of the key index. */
type Source = readonly [topic: string, key: string]

/** Resolves to a page of the messages that have a key. `after` is empty for the first page. */
export async function pageOfKey(
  store: Store,
  topic: string,
  key: string,
  after: string
): Promise<Page> {
  const selections = new Map<string, Selection>()
  const sources = [SystemTopic.SCHEDULE, SystemTopic.TIMER, topic].map(
    (where): Source => [where, key]
  )
  const next = await scan(store, topic, sources, after, bytes => {
    const stored = decodeStoredMessage(bytes)
    const id = stored.properties.get(MessageProperty.UNIQ_KEY)
    // The index cannot find a message by its offset id.
    const only = id === undefined ? { position: stored.physicalOffset } : { withKey: key }
    const name = id ?? offsetIdOf(stored)
    selections.set(name, { topic, key: name, isId: true, ...only })
  })
  return { selections: [...selections.values()], next }
}

/**
 * Resolves to a page of the messages that were sent with a deduplication key: the newest one, and
 * the earlier ones for which `isOpen` holds.
 */
export async function pageOfDeduplicationKey(
  store: Store,
  topic: string,
  key: string,
  after: string,
  isOpen: (selection: Selection) => Promise<boolean>
): Promise<Page> {
  const sent = markerName('sent', topic, key)
  const earlier = markerName('earlier', topic, key)
  const sources = [sent, relocatedName(sent), earlier].map((name): Source => [MARKERS_TOPIC, name])
  const markers: Buffer[] = []
  const next = await scan(store, topic, sources, after, marker => markers.push(marker))
  const unique = after === '' ? await lastSent(store, markerName('unique', topic, key), 0) : null
  const named = new Map<string, Selection>()
  const add = (selection: Selection | null): void => {
    if (selection !== null)
      named.set(`${selection.key} ${selection.sent?.bornTimestamp}`, selection)
  }
  add(unique && { topic, key: unique.key, isId: true })
  for (const marker of markers) {
    const { body, properties } = decodeStoredMessage(marker)
    const isEarlier = properties.get(MessageProperty.KEYS)!.includes(earlier)
    add(
      isEarlier
        ? { topic, key: body.toString(), isId: true }
        : await sendAfter(store, topic, marker)
    )
  }
  const selections: Selection[] = []
  for (const selection of named.values()) {
    const isNewest = after === '' && selections.length === 0
    if (isNewest || (await isOpen(selection))) selections.push(selection)
  }
  return { selections, next }
}

async function sendAfter(store: Store, topic: string, marker: Buffer): Promise<Selection | null> {
  const sent = await sendOfMarker(store, marker).catch((error: unknown) => {
    // A message that was still pending when its segment left the disks has a newer marker.
    if (store.lookups.isRemote(getPhysicalOffset(marker, 0))) return null
    throw error
  })
  if (sent?.topic !== topic) return null
  const stored = { ...decodeStoredMessage(sent.bytes), body: NO_BODY }
  // Messages without this deduplication key may have the same id.
  return { topic, key: sent.key, isId: true, sent: stored }
}

/** Visits the records of one page, newest first in each source. Resolves to `Page.next`. */
async function scan(
  store: Store,
  origin: string,
  sources: readonly Source[],
  after: string,
  visit: (record: Buffer) => void
): Promise<string> {
  const logStart = store.tables.trim.position
  const [startThen, ...cursor] = after.split(' ').map(Number)
  // A trim deletes the old copies of relocated messages, whose new ones are before the cursor.
  const [first = 0, before] = after !== '' && startThen === logStart ? cursor : []
  let left = PAGE_MAX
  for (const [at, [topic, key]] of sources.entries()) {
    if (at < first) continue
    if (left === 0) return `${logStart} ${at}`
    let position = -1
    const { isCut, incomplete } = await queryOrThrow(store, {
      topic,
      key,
      origin,
      maxMessages: left,
      beforePosition: at === first ? before : undefined,
      visit(record) {
        left -= 1
        position = getPhysicalOffset(record, 0)
        visit(record)
      }
    })
    if (incomplete !== undefined) throw new Error(`${incomplete}: try again`)
    if (isCut !== true) continue
    if (position < 0) throw new TooManyCopiesError(`too many keys collide with ${key}: use ids`)
    return `${logStart} ${at} ${position}`
  }
  return ''
}
