import { encodeProperties, MessageProperty } from '../../../src/protocol/index.ts'
import type { MessageInput, WritableStore } from '../../../src/store/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { pause } from './retry.ts'

const TOPIC = 'SimLight'
const GROUP = 'sim_light'
const NAMES = Array.from({ length: 6 }, (_, i) => `%LMQ%${i}`)
const CLIENTS = ['a', 'b']
const HOST = Buffer.from([127, 0, 0, 1, 0, 0, 42, 159])
/** Most messages to one queue at once: some of its units leave the memory. */
const BURST_MAX = 100
const NOBODY = { stored() {}, storedLate() {}, failed() {} }

/**
 * Uses light message queues on the leader: messages, offsets, subscriptions and removals. Outcomes
 * are not recorded here. Instead, all members must agree, whether they applied the log or started
 * from a checkpoint or a snapshot.
 */
export class LightQueueWorkload {
  readonly #group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  #sender: Promise<void> = Promise.resolve()
  #working = true
  /** By kind. */
  readonly counts = new Map<string, number>()

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.#group = group
    this.#random = random
    this.#process = process
  }

  start(): void {
    this.#sender = this.#work()
    this.#sender.catch((error: unknown) =>
      this.#group.violation(`the work with light queues failed: ${String(error)}`)
    )
  }

  async finish(): Promise<void> {
    this.#working = false
    await this.#sender
  }

  async #work(): Promise<void> {
    while (this.#working) {
      const leader = this.#group.leader()
      if (leader !== null) this.#step(this.#group.running.get(leader)!.store)
      await pause(this.#process, this.#random.between(0, 6 * this.#group.plan.pauseMs))
    }
  }

  #step(store: WritableStore): void {
    const random = this.#random
    // They fail where the leadership does.
    const execute = (command: Parameters<WritableStore['execute']>[0]): void => {
      this.#count(command.type)
      store.execute(command).catch(() => {})
    }
    const name = random.pick(NAMES)
    const way = random.next()
    if (!store.tables.light.isOn) execute({ type: 'beginLight' })
    else if (way < 0.08) {
      const maxOffset = random.chance(0.5) ? null : store.queues.maxOffset(name, 0)
      execute({ type: 'lightDrop', drops: [{ name, maxOffset }] })
    } else if (way < 0.2) {
      const [add, remove] = random.chance(0.6) ? [[name], []] : [[], [name]]
      const clientId = random.pick(CLIENTS)
      const subscribe = { group: GROUP, clientId, add, remove, exclusive: random.chance(0.3) }
      execute({ type: 'lightSubscribe', subscribe: { ...subscribe, offsets: [] } })
    } else if (way < 0.3) {
      const offset = store.queues.maxOffset(name, 0)
      execute({
        type: 'commitOffsets',
        offsets: [{ group: GROUP, topic: name, queueId: 0, offset }]
      })
    } else {
      const count = random.chance(0.1) ? random.below(BURST_MAX) : 1
      const names = random.chance(0.3) ? `${name},${random.pick(NAMES)}` : name
      for (let i = 0; i < count; i++) this.#send(store, names)
    }
  }

  #send(store: WritableStore, names: string): void {
    const properties = encodeProperties([[MessageProperty.INNER_MULTI_DISPATCH, names]])
    const message: MessageInput = {
      topic: TOPIC,
      queueId: 0,
      flag: 0,
      sysFlag: 0,
      bornTimestamp: 0,
      bornHost: HOST,
      storeHost: HOST,
      reconsumeTimes: 0,
      preparedTransactionOffset: 0,
      body: Buffer.from(names),
      properties,
      lmqNamesAt: properties.indexOf(names)
    }
    const waiter = { queueOffset: 0, physicalOffset: 0, storeTimestamp: 0, ...NOBODY }
    this.#count(store.append(message, waiter) ?? 'taken')
  }

  #count(what: string): void {
    const name = `light ${what}`
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }
}
