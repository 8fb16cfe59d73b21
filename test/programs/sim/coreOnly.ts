import { Producer, PushConsumer } from '../../../src/client/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { Faults } from './faults.ts'
import type { SimGroup } from './group.ts'
import { type FaultKind, type Plan, TOPIC } from './plan.ts'
import { pause, withRetries } from './retry.ts'
import type { Figures, Scenario } from './run.ts'
import { Stores } from './stores.ts'
import { CALM_MS, Waits } from './waits.ts'

const GROUP = 'sim_core'
const RETRY_MS = 50
/** Acknowledged sends before the faults, and after them. Some plans allow few in between. */
const SENDS_MIN = 10
/** The faults after which every acknowledged message must still be there. */
const LOSSLESS: readonly FaultKind[] = [
  ...(['kill', 'killAll', 'killLeader', 'powerLoss', 'powerLossAll', 'restart'] as const),
  ...(['isolate', 'split', 'oneWay', 'flap', 'cut', 'slowLink', 'slowDisk', 'stall'] as const),
  ...(['killInElection', 'killNameServer', 'transfer', 'members', 'wipe'] as const)
]

/** Returns the plan for one group of brokers that are wired without any feature. */
export function coreOnly(plan: Plan): Plan {
  const faults = new Map([...plan.faults].filter(([kind]) => LOSSLESS.includes(kind)))
  faults.set('killLeader', plan.faultyMs / 3)
  const lossless = { syncFlush: true, reservedMs: null, history: null }
  return { ...plan, ...lossless, isCoreOnly: true, groups: 1, createsTopics: true, faults }
}

/** Sends, pulls and offset commits through failovers. The topic is created by its first send. */
export class CoreOnlyRun implements Scenario {
  readonly #group: SimGroup
  readonly #faults: Faults
  /** Bodies by `queueId@offset`. */
  readonly #acknowledged = new Map<string, string>()
  readonly #delivered = new Map<string, string>()
  #duplicates = 0
  #isSending = true

  constructor(group: SimGroup, random: SeededRandom) {
    this.#group = group
    this.#faults = new Faults(group, random.fork('faults'), null)
  }

  async run(): Promise<void> {
    const group = this.#group
    const { plan, scheduler, running } = group
    const wait = new Waits(scheduler)
    group.startAll()
    const senders = Array.from({ length: plan.senders }, (_, at) => at)
    const sending = this.#send(senders)
    await wait.until('sends are acknowledged', () => this.#acknowledged.size > SENDS_MIN)
    const consumer = await this.#consume()
    this.#faults.start()
    await scheduler.delay(plan.faultyMs)
    this.#faults.heal()
    const before = this.#acknowledged.size
    await wait.until('sends succeed again', () => this.#acknowledged.size > before + SENDS_MIN)
    this.#isSending = false
    await wait.within(CALM_MS, 'every send ends', sending)
    const missing = (): string[] =>
      [...this.#acknowledged].flatMap(([at, body]) => (this.#delivered.get(at) === body ? [] : at))
    await wait.until(
      'all is delivered',
      () => missing().length === 0,
      () => missing().join(' ')
    )
    await wait.until('the offsets are committed', () => {
      const { store } = running.get(group.leader()!) ?? {}
      const isAtEnd = (queueId: number): boolean =>
        store!.tables.consumerOffset(GROUP, TOPIC, queueId) ===
        store!.queues.maxOffset(TOPIC, queueId)
      return store !== undefined && [...store.queues.queueIds(TOPIC)].every(isAtEnd)
    })
    await consumer.close()
    await new Stores(group).untilEqual()
  }

  figures(): Figures {
    return {
      counted: [this.#faults],
      happened: this.#faults.happened,
      senders: [],
      acknowledged: this.#acknowledged.size,
      duplicates: this.#duplicates
    }
  }

  async #send(senders: readonly number[]): Promise<void> {
    const { plan, nameServerAddresses: nameServers } = this.#group
    const process = this.#group.spawnClient(0)
    const producer = new Producer({ nameServers, platform: process.platform, producerGroup: 'P' })
    await withRetries(process, RETRY_MS, () => producer.start())
    const loops = senders.map(async sender => {
      for (let number = 0; this.#isSending; number++) {
        const body = `${sender}-${number}`
        const sent = await withRetries(process, RETRY_MS, () =>
          producer.send({ topic: TOPIC, body })
        )
        this.#record(this.#acknowledged, `${sent.queue.queueId}@${sent.queueOffset}`, body)
        await pause(process, plan.pauseMs)
      }
    })
    await Promise.all(loops)
    await producer.close()
  }

  async #consume(): Promise<PushConsumer> {
    const process = this.#group.spawnClient(1)
    const consumer = new PushConsumer({
      nameServers: this.#group.nameServerAddresses,
      platform: process.platform,
      group: GROUP,
      consumeFrom: 'first',
      listener: messages => {
        for (const { queue, queueOffset, body } of messages)
          this.#record(this.#delivered, `${queue.queueId}@${queueOffset}`, body.toString())
        return 'done'
      }
    })
    consumer.subscribe(TOPIC)
    await withRetries(process, RETRY_MS, () => consumer.start())
    return consumer
  }

  #record(bodies: Map<string, string>, at: string, body: string): void {
    const known = bodies.get(at)
    if (known === body) this.#duplicates += 1
    else if (known !== undefined) this.#group.violation(`${at} has ${known}, and also ${body}`)
    bodies.set(at, body)
  }
}
