/**
 * Chains of atomic steps. A step's handler completes its message and sends the next step to a topic
 * of another kind. Whatever dies, each step is stored exactly once.
 */
import type { Client, Completion, Delivery } from '../../../src/client/index.ts'
import { MessageProperty } from '../../../src/protocol/index.ts'
import { CLUSTER, SENDS_PER_SECOND } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'

/** The topic of each step, which is also its group, and its attributes. */
export const STEP_TOPICS = [
  ['step-ordinary', '+message.type=NORMAL'],
  ['step-byKey', '+order.by=KEY'],
  ['step-priority', '+message.type=PRIORITY'],
  ['step-lite', '+message.type=LITE'],
  ['step-orderly', '+message.type=FIFO'],
  ['step-last', '+message.type=NORMAL']
] as const
export const HABITS = ['plain', 'failsBefore', 'failsAfter', 'lingers'] as const
/** A handler that lingers delays its acknowledgement by this time, ms. */
const LINGER_MS = 200
const SINK = 'step-sink'

type Step = [chain: string, habit: (typeof HABITS)[number]]

export class Chains {
  readonly #environment: Environment
  readonly #fail: (error: unknown) => void
  /** Chains whose last step has not arrived. */
  readonly #open = new Set<string>()
  /** The id of each step that was received, and its queue and offset if it was no retry. */
  readonly #ids = new Map<string, string>()
  readonly #positions = new Map<string, string>()
  /** Offset ids of the deliveries whose completion was stored. */
  readonly #completed = new Set<string>()
  #workers: Client | null = null
  #isUsed = false
  #isReplayed = false

  constructor(environment: Environment, fail: (error: unknown) => void) {
    this.#environment = environment
    this.#fail = fail
  }

  /** Returns what has yet to happen, or null. */
  get busy(): string | null {
    const [chain] = this.#open
    return chain === undefined || this.#workers === null
      ? null
      : `the chain ${chain} has lost a step`
  }

  /** Follows the consumers' process; null while it is dead. */
  async runOn(workers: Client | null): Promise<void> {
    this.#workers = workers
    if (workers !== null && this.#isUsed) await this.#consume(workers)
  }

  /** Creates the topics and starts their consumers, at first use. */
  async prepare(): Promise<void> {
    if (this.#isUsed) return
    const environment = this.#environment
    await environment.settle()
    for (const [name, attribute] of STEP_TOPICS)
      await environment.updateTopic(name, 2, '-a', attribute)
    if (environment.cluster.layout.hasQuota) await environment.updateTopic(SINK, 1)
    const bound = '+lite.bind.topic=step-lite,+lite.sub.wildcard=true'
    await environment.mqadmin(
      'updateSubGroup',
      '-c',
      CLUSTER,
      '-g',
      'step-lite',
      '--attributes',
      bound
    )
    this.#isUsed = true
    await this.#consume(this.#workers!)
  }

  async begin(habit: Step[1]): Promise<void> {
    const environment = this.#environment
    const chain = environment.nextName()
    this.#open.add(chain)
    await environment.mq
      .send(STEP_TOPICS[0][0], [chain, habit], {
        deduplicationKey: chain,
        deduplicationWindowMs: 1
      })
      .catch(error => {
        if (!environment.isUnrouted(error)) throw error
        this.#open.delete(chain)
      })
    environment.count('deduplication keys')
  }

  /** Delivers all messages of a step again. */
  async replay(at: number): Promise<void> {
    const [name] = STEP_TOPICS[at]!
    this.#isReplayed = true
    await this.#environment.mqadmin('resetOffsetByTime', '-g', name, '-t', name, '-s', 1)
  }

  async #consume(workers: Client): Promise<void> {
    for (const [at, [name]] of STEP_TOPICS.entries()) {
      const way = { 'step-lite': { liteTopics: [] }, 'step-orderly': { orderly: true } }[
        name as string
      ]
      const options = { group: name, consumeFrom: 'first' as const, backoff: 100, ...way }
      await workers.consume(name, options, (value, delivery) =>
        this.#handle(at, value as Step, delivery)
      )
    }
  }

  async #handle(at: number, [chain, habit]: Step, delivery: Delivery): Promise<void> {
    const environment = this.#environment
    try {
      this.#receive(`step ${at} of ${chain}`, delivery)
    } catch (error) {
      return this.#fail(error)
    }
    const [topic] = STEP_TOPICS[at + 1] ?? []
    if (topic === undefined) return void this.#open.delete(chain)
    if (habit === 'failsBefore' && delivery.attempt === 1) throw new Error('before its completion')
    const { isDuplicate } = await this.#complete(delivery, topic, [chain, habit], at)
    environment.count(isDuplicate ? 'steps completed again' : 'steps completed')
    if (!isDuplicate) this.#completed.add(delivery.message.offsetMessageId)
    if (habit === 'lingers') await this.#linger()
    if (habit === 'failsAfter') throw new Error('after its completion')
  }

  /** Sends the next step with the first key that belongs to the broker group of the delivery. */
  async #complete(
    { complete }: Delivery,
    topic: string,
    value: Step,
    at: number
  ): Promise<Completion> {
    // These make the account's next steps wait for its quota.
    const count = at === 0 && this.#environment.cluster.layout.hasQuota ? 2 * SENDS_PER_SECOND : 0
    const extra = Array.from({ length: count }, () => ({ topic: SINK, value: 0 }))
    for (let suffix = 0; ; suffix++) {
      const name = `${value[0]}-${suffix}`
      const key = topic === 'step-lite' ? { liteTopic: name } : { shardingKey: name }
      try {
        return await complete({ send: [{ topic, value, ...key }, ...extra] })
      } catch (error) {
        if (/quota/.test(String(error))) this.#fail(error)
        if (!/belongs to/.test(String(error))) throw error
      }
    }
  }

  /** Never resolves if the handler's process dies meanwhile. */
  async #linger(): Promise<void> {
    const workers = this.#workers
    await this.#environment.pause(LINGER_MS)
    if (workers === null || workers !== this.#workers) await new Promise(() => {})
  }

  #receive(step: string, { message }: Delivery): void {
    const { messageId, queue, queueOffset, commitLogOffset } = message
    this.#environment.cluster.log.add('RECEIVED', message.topic, step, {
      messageId,
      commitLogOffset
    })
    const isRedelivered = this.#completed.has(message.offsetMessageId) && !this.#isReplayed
    check(!isRedelivered, `${step} was delivered after its completion`)
    const isSame = (known: Map<string, string>, value: string): boolean =>
      known.set(step, known.get(step) ?? value).get(step) === value
    check(isSame(this.#ids, messageId), `${step} was sent twice`)
    // A pop delivers a retry under the topic of its original.
    if (queue.topic === message.topic && !message.properties.has(MessageProperty.FIRST_POP_TIME))
      check(isSame(this.#positions, `${queue.queueId} ${queueOffset}`), `${step} was stored twice`)
  }
}
