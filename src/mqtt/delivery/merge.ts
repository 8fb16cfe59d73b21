/**
 * Preserves the order of what one client publishes to several topics. Its messages are in different
 * queues but in one log. The publisher's gateway records where predecessors may be, and the
 * subscribers' gateways deliver those queues in log order.
 */
import { type Clock, withUptimeTimeout } from '../../platform/index.ts'
import { rocketTopicOf } from '../names.ts'
import { memoryOf, type PulledMessage } from './pulled.ts'

/** Longest wait of messages for their predecessors in a queue that cannot be read, ms. */
export const ORDER_WITHIN_MS = 5_000
/** Maximum number of RocketMQ topics that a message lists. Earlier messages list the older ones. */
const RECENT_TOPICS_MAX = 16

/** The RocketMQ topics to which a connection has published lately. */
export class RecentTopics {
  #last = ''
  #topics: readonly string[] = []
  #text = ''

  /**
   * Records a message. Returns the RocketMQ topics of its predecessors, separated by commas.
   * Returns '' if it is the first message, or follows the last one in the same queue.
   */
  next(topic: string, rocketTopic: string): string {
    if (topic === this.#last) return ''
    this.#last = topic
    const before = this.#text
    if (!this.#topics.includes(rocketTopic)) {
      this.#topics = [...this.#topics, rocketTopic].slice(-RECENT_TOPICS_MAX)
      this.#text = this.#topics.join(',')
    }
    return before
  }
}

/** A queue that is read; see `Source`. */
export interface MergeSource {
  readonly position: number
  readonly isStuck: boolean
  end(): Promise<number>
  pass(message: PulledMessage): void
  reread(offset: number, count: number): Promise<readonly PulledMessage[]>
}

/** The fields that remain of an evicted message. */
type Header = Pick<PulledMessage, 'queueOffset' | 'commitLogOffset' | 'storeSizeBytes' | 'after'>

/** Messages of one pull that are waiting to be merged. */
interface Batch {
  readonly messages: readonly Header[]
  at: number
  /** The messages from `at` on that are in memory, last first. */
  loaded: PulledMessage[]
  /** Memory of the response that they are from. */
  bytes: number
  readonly done: (isPassed: boolean) => void
}

/** Delivers the new messages of one broker group's queues. */
export class Merge {
  readonly #clock: Clock
  readonly #sourcesOf: (topic: string) => Promise<readonly MergeSource[]>
  readonly #waiting = new Map<MergeSource, Batch>()
  readonly #bytesMax: () => number
  #bytes = 0
  #isRunning: boolean = false
  #wake: () => void = () => {}

  /**
   * `sourcesOf`: resolves to the group's queues of a topic that this gateway has to read.
   * `bytesMax`: memory of waiting messages from which further ones are evicted, and read again.
   */
  constructor(
    clock: Clock,
    sourcesOf: (topic: string) => Promise<readonly MergeSource[]>,
    bytesMax: () => number
  ) {
    this.#clock = clock
    this.#sourcesOf = sourcesOf
    this.#bytesMax = bytesMax
  }

  /**
   * Resolves to true when the messages are delivered, which is immediately if none has a
   * predecessor elsewhere. Resolves to false if the source must pull again from its position.
   * It is not `async`, because a suspended function would retain evicted messages.
   */
  pass(source: MergeSource, messages: readonly PulledMessage[]): Promise<boolean> {
    if (messages.every(message => message.after === undefined)) {
      for (const message of messages) source.pass(message)
      return Promise.resolve(true)
    }
    return new Promise(done => {
      const fits = this.#bytes < this.#bytesMax()
      const batch: Batch = {
        messages: fits ? messages : messages.map(headerOf),
        at: 0,
        loaded: [],
        bytes: 0,
        done
      }
      if (fits) this.#setLoaded(batch, messages)
      this.#waiting.set(source, batch)
      this.moved()
      if (!this.#isRunning) void this.#run()
    })
  }

  /** Called when a source has advanced. */
  moved(): void {
    this.#wake()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#waiting.size > 0) await this.#round()
    this.#isRunning = false
  }

  /**
   * Delivers the waiting messages, and everything before them in the log from the queues of their
   * predecessors.
   */
  async #round(): Promise<void> {
    let last = 0
    for (const { messages } of this.#waiting.values())
      for (const { commitLogOffset } of messages) last = Math.max(last, commitLogOffset)
    /** Topics, and topic lists, whose end offsets were queried in this round. */
    const queried = new Set<string>()
    const ends = new Map<MergeSource, number>()
    for (let first = this.#first(); first !== null; first = this.#first()) {
      const [source, batch] = first
      const message = batch.messages[batch.at]!
      if (message.commitLogOffset > last) return
      const { after } = message
      if (after !== undefined && !queried.has(after)) {
        await this.#awaitWhileProgressing(this.#queryEnds(queried, ends), () => ends.size)
        continue
      }
      if (this.#isBehind(ends)) {
        await this.#awaitWhileProgressing(this.#reached(ends), () => missingOf(ends))
        // A queue that cannot be read must not stop the others.
        if (this.#isBehind(ends)) ends.clear()
        continue
      }
      if (batch.loaded.length === 0) {
        await this.#reload(source, batch)
        continue
      }
      source.pass(batch.loaded.pop()!)
      if (batch.loaded.length === 0) this.#setLoaded(batch, [])
      if (++batch.at < batch.messages.length) continue
      this.#waiting.delete(source)
      batch.done(true)
    }
  }

  #setLoaded(batch: Batch, messages: readonly PulledMessage[]): void {
    this.#bytes -= batch.bytes
    batch.loaded = [...messages].reverse()
    batch.bytes = messages.reduce((sum, message) => sum + memoryOf(message), 0)
    this.#bytes += batch.bytes
  }

  /** Reads the next evicted message, and as many more as fit into the queue's part of the limit. */
  async #reload(source: MergeSource, batch: Batch): Promise<void> {
    let leftBytes = this.#bytesMax() / this.#waiting.size
    const requested = batch.messages.slice(batch.at).filter((header, at) => {
      leftBytes -= memoryOf(header)
      return at === 0 || leftBytes >= 0
    })
    const read = await source.reread(requested[0]!.queueOffset, requested.length)
    // After a fork or a topic's deletion, other messages can have their offsets.
    const areSame = read.every(
      (each, at) => each.commitLogOffset === requested[at]?.commitLogOffset
    )
    if (read.length > 0 && areSame) this.#setLoaded(batch, read)
    else {
      this.#waiting.delete(source)
      batch.done(false)
    }
  }

  /** Resolves when the work ends, or when `progress` has stopped changing. Never rejects. */
  #awaitWhileProgressing(work: Promise<void>, progress: () => number): Promise<unknown> {
    return withUptimeTimeout(this.#clock, ORDER_WITHIN_MS, work, progress).catch(() => {})
  }

  /** Returns the batch whose next message is first in the log; null if none waits. */
  #first(): [MergeSource, Batch] | null {
    let first: [MergeSource, Batch] | null = null
    let lowest = Number.POSITIVE_INFINITY
    for (const entry of this.#waiting) {
      const { commitLogOffset } = entry[1].messages[entry[1].at]!
      if (commitLogOffset >= lowest) continue
      lowest = commitLogOffset
      first = entry
    }
    return first
  }

  /** Finds the ends of all queues in which waiting messages may have predecessors. */
  async #queryEnds(queried: Set<string>, ends: Map<MergeSource, number>): Promise<void> {
    const topics = new Set<string>()
    const lists = new Set<string>()
    for (const { messages } of this.#waiting.values())
      for (const message of messages) lists.add(message.after ?? '')
    for (const list of lists)
      for (const topic of list.split(',', RECENT_TOPICS_MAX))
        if (!queried.has(topic) && rocketTopicOf(topic) === topic) topics.add(topic)
    for (const name of [...lists, ...topics]) queried.add(name)
    await Promise.all(
      [...topics].map(async topic => {
        const sources = (await this.#sourcesOf(topic)).filter(({ isStuck }) => !isStuck)
        await Promise.all(sources.map(async source => ends.set(source, await source.end())))
      })
    )
  }

  /** Whether a queue has messages before its end that have not arrived yet. */
  #isBehind(ends: Map<MergeSource, number>): boolean {
    for (const [source, end] of ends) {
      if (source.position >= end || source.isStuck) ends.delete(source)
      else if (!this.#waiting.has(source)) return true
    }
    return false
  }

  async #reached(ends: Map<MergeSource, number>): Promise<void> {
    while (this.#isBehind(ends))
      await new Promise<void>(resolve => {
        this.#wake = resolve
      })
  }
}

function headerOf({ queueOffset, commitLogOffset, storeSizeBytes, after }: Header): Header {
  return { queueOffset, commitLogOffset, storeSizeBytes, after }
}

/** Returns the number of messages before the ends that are not delivered yet. */
function missingOf(ends: ReadonlyMap<MergeSource, number>): number {
  let missing = 0
  for (const [{ position }, end] of ends) missing += Math.max(0, end - position)
  return missing
}
