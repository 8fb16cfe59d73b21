import { decodeStoredMessage, MessageProperty } from '../../../../protocol/index.ts'
import {
  dropIfHidden,
  MARKERS_TOPIC,
  type MessageInput,
  MOVING_LEVEL,
  relocatedCopy,
  type Store,
  subjectIn
} from '../../../../store/index.ts'
import type { CoreContext } from '../../../core/context.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { originIdOf } from '../../../core/originId.ts'
import { meanSize, type PinnedMessages, SIZE_SAMPLES } from '../../../core/pinned.ts'
import { findMarker, mayHaveMarker, newestMarkers } from '../../sending/deduplication/markers.ts'
import { copyForTopic } from '../../sending/pending/delivery.ts'
import { stepName } from '../completion/stepName.ts'
import { positionOf } from './inFlight.ts'

/** Maximum number of markers that move with a job. Messages with one id share their name. */
const MARKERS_MAX = 16

/** Pins in-flight messages. After relocation their checkpoint refers to the copy. */
export function pinnedPops(broker: CoreContext): PinnedMessages {
  const { store } = broker
  return {
    name: 'popped',
    async bytes() {
      let popped = 0
      const positions: number[] = []
      for (const checkpoint of store.tables.pops.all()) {
        popped += checkpoint.remaining
        const [offset] = positions.length < SIZE_SAMPLES ? checkpoint.remainingOffsets() : []
        const position = offset === undefined ? null : await positionOf(store, checkpoint, offset)
        if (position !== null) positions.push(position)
      }
      return popped * (await meanSize(store, positions))
    },
    relocate: (before, append, term) => append(copiesBefore(broker, term, before))
  }
}

/** A message that cannot be read now stays where it is. */
async function* copiesBefore(
  { store, storeHost, quotas }: CoreContext,
  term: LeaderTerm,
  before: number
): AsyncGenerator<MessageInput> {
  const { pops, trim } = store.tables
  // Moved messages block no trim, and those in tiered storage block only its expiry.
  const keepsOlder = store.tables.tiered.isOn || store.featureLevel.current >= MOVING_LEVEL
  const from = keepsOlder && before > trim.position ? trim.position : 0
  const blocking = [...pops.all()]
    .filter(({ oldestPosition }) => oldestPosition >= from && oldestPosition < before)
    .flatMap(checkpoint => checkpoint.remainingOffsets().map(offset => ({ checkpoint, offset })))
  for (const { checkpoint, offset } of blocking) {
    const position = await positionOf(store, checkpoint, offset)
    const stored = position === null ? null : await store.lookups.messageAt(position)
    // A hidden message must not outlive what hides it. And if compaction has replaced a message
    // with a newer one of its key, the group receives that instead.
    const isObsolete =
      stored === null
        ? position === null && store.tables.compacted.has(checkpoint.topic)
        : dropIfHidden(store, subjectIn(stored, checkpoint.group)) !== null
    if (stored !== null && !isObsolete) {
      for (const marker of await stepMarkersOf(store, stored, checkpoint.group))
        yield copyForTopic(marker, MARKERS_TOPIC, 0, storeHost)
      // The consumer keeps the message in the log, not its sender.
      const account = quotas.storage?.groups.of(checkpoint.group)
      yield { ...relocatedCopy(stored, checkpoint, storeHost), account }
    } else if (isObsolete) {
      const { group, topic, queueId, startOffset, popTime } = checkpoint
      const ack = { group, topic, queueId, startOffset, popTime, offsets: [offset] }
      await term.execute({ type: 'popAcks', acks: [ack] }, ack)
    }
  }
}

/**
 * Resolves to the markers that may be of a job's step, oldest first. A job that a reset has
 * repeated would send its step again without its marker.
 */
async function stepMarkersOf(store: Store, stored: Buffer, group: string): Promise<Buffer[]> {
  const message = decodeStoredMessage(stored)
  const id = message.properties.get(MessageProperty.UNIQ_KEY) ?? originIdOf(message)
  const name = stepName(subjectIn(stored, group).origin, group, id, message.properties)
  const local = mayHaveMarker(store, name, 0) ? await newestMarkers(store, name, MARKERS_MAX) : []
  const isOffloaded = local.length === 0 && message.storeTimestamp <= store.lookups.offloadedMs
  const tiered = isOffloaded ? await findMarker(store, name, 0, true) : null
  // The copy of a marker has its body.
  const distinct = new Map(local.map(each => [String(decodeStoredMessage(each).body), each]))
  return tiered === null ? [...distinct.values()].reverse() : [tiered]
}
