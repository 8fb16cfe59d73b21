import {
  encodeProperties,
  isLightQueue,
  MessageProperty,
  PROPERTIES_BYTES_MAX
} from '../../protocol/index.ts'
import { feedsLightQueues, type StoredMessageView } from '../../store/parts.ts'
import { NO_PAIR } from './entries.ts'

/**
 * Maximum number of offsets that a message occupies in one light message queue, besides its own.
 */
const REPEATS_MAX = 100

/** The offsets of a copied message in light message queues. */
export interface LightPlacement {
  /** Properties that put the copy at the right offsets; empty if it already has them. */
  readonly pair: Buffer
  /** Light message queues that end before this message and restart with it. */
  readonly renewed: readonly string[]
}

const UNCHANGED: LightPlacement = { pair: NO_PAIR, renewed: [] }
/** Overrides the message's own properties. Empty values would be dropped. */
const NOWHERE: LightPlacement = {
  pair: encodeProperties([
    [MessageProperty.INNER_MULTI_DISPATCH, ','],
    [MessageProperty.INNER_MULTI_QUEUE_OFFSET, ',']
  ]),
  renewed: []
}

/** A light message queue that a message names. `end` is the queue's end before it, 0 if empty. */
interface LmqRef {
  readonly name: string
  readonly offset: number
  readonly end: number
}

/**
 * Assigns copied messages their offsets in light message queues, which must have no gaps, and
 * preserves the offsets that consumers know. RocketMQ before 5.1.4 also puts retried and delayed
 * copies into a message's light message queues. The next message occupies the offsets of those
 * copies.
 */
export class LightPlacements {
  readonly #endOf: (name: string) => number
  readonly #ends = new Map<string, number>()

  /**
   * `endOf` returns the end of a light message queue in the store, or 0 if it does not exist yet.
   */
  constructor(endOf: (name: string) => number) {
    this.#endOf = endOf
  }

  /**
   * Returns null if the message is in no LMQ. Its properties must have been scanned. `isRepeated`:
   * an earlier copy of the message may be in its light message queues already.
   */
  assign(topic: string, message: StoredMessageView, isRepeated = false): LightPlacement | null {
    const { bytes, lightNamesStart, lightNamesEnd, lightOffsetsStart, lightOffsetsEnd } = message
    if (lightOffsetsEnd === 0 || !feedsLightQueues(topic)) return null
    const texts = (start: number, end: number): string[] =>
      Buffer.from(bytes.subarray(start, end)).toString().split(',')
    const names = texts(lightNamesStart, lightNamesEnd)
    const queues: LmqRef[] = []
    let hasDuplicate = false
    for (const [at, text] of texts(lightOffsetsStart, lightOffsetsEnd).entries()) {
      const name = names[at] ?? ''
      if (text === '' || !isLightQueue(name)) continue
      // A queue contains the message once, even if it is named twice.
      if (names.indexOf(name) < at) {
        hasDuplicate = true
        continue
      }
      const offset = Number(text)
      const end = this.#ends.get(name) ?? this.#endOf(name)
      if (isRepeated && offset < end) {
        hasDuplicate = true
        continue
      }
      queues.push({ name, offset, end })
      this.#ends.set(name, offset + 1)
    }
    if (queues.length === 0) return hasDuplicate ? NOWHERE : null
    if (!hasDuplicate && queues.every(isNext)) return UNCHANGED
    const placement = placementOf(queues, REPEATS_MAX)
    const propertiesBytes = message.propertiesEnd - message.propertiesStart + placement.pair.length
    return propertiesBytes < PROPERTIES_BYTES_MAX ? placement : placementOf(queues, 0)
  }

  /** Clears the cached ends, which the store now has. */
  stored(): void {
    this.#ends.clear()
  }
}

function isNext({ offset, end }: LmqRef): boolean {
  return end === 0 || offset === end
}

function placementOf(queues: readonly LmqRef[], repeatsMax: number): LightPlacement {
  const renewed: string[] = []
  const names: string[] = []
  const offsets: number[] = []
  for (const queue of queues) {
    const { name, offset, end } = queue
    const isRenewed = !isNext(queue) && (offset < end || offset - end > repeatsMax)
    if (isRenewed) renewed.push(name)
    for (let at = isRenewed || end === 0 ? offset : end; at <= offset; at++) {
      names.push(name)
      offsets.push(at)
    }
  }
  const pair = encodeProperties([
    [MessageProperty.INNER_MULTI_DISPATCH, names.join(',')],
    [MessageProperty.INNER_MULTI_QUEUE_OFFSET, offsets.join(',')]
  ])
  return { pair, renewed }
}
