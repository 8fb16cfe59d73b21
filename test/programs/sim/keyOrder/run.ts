/**
 * One run of the order checker: producers, consumers that join and leave, an operator, and faults.
 * Then the faults end. All keys except a stuck one must finish, and finally that one too.
 */
import * as operations from '../../../../src/broker/consume/keyed/operations.ts'
import type { KeyedDelivery } from '../../../../src/broker/consume/keyed/serving.ts'
import {
  encodeProperties,
  putPhysicalOffset,
  storedMessageSize,
  writeStoredMessage
} from '../../../../src/protocol/index.ts'
import type { GroupSettings } from '../../../../src/store/index.ts'
import { Dice } from '../seededRandom.ts'
import { type Delivery, nameOf, type Sent } from './model.ts'
import { GROUP, MESSAGE_BYTES, TOPIC, World } from './world.ts'

const FAULTY_MS = 600
const CALM_MS = 60_000
const STUCK_KEY = 'k0'
const HOST = Buffer.alloc(8)

/** Plays seeds up to the first that fails, and counts the cases that they reached. */
export async function playSeeds(
  first: number,
  last: number
): Promise<{ failure: string | null; reached: Map<string, number> }> {
  const reached = new Map<string, number>()
  for (let seed = first; seed <= last; seed++) {
    const run = new Run(new Dice(seed))
    await run.play()
    const { model, counts } = run.world
    if (model.violations.length > 0)
      return { failure: `seed ${seed}: ${model.violations[0]}`, reached }
    for (const [name, count] of counts) reached.set(name, (reached.get(name) ?? 0) + count)
  }
  return { failure: null, reached }
}

class Run {
  readonly world: World
  readonly #dice: Dice
  readonly #keys: number
  /** Each key has one queue. */
  readonly #isPinned: boolean
  readonly #hasOperator: boolean
  readonly #holds: boolean
  readonly #paused = new WeakSet<Delivery>()
  /** Consumers fail every message of STUCK_KEY. */
  #isStuck: boolean
  #attempts = 0

  constructor(dice: Dice) {
    this.#dice = dice
    this.#keys = dice.pick([1, 2, 4, 12])
    this.#isPinned = dice.chance(0.5)
    this.#hasOperator = dice.chance(0.6)
    this.#holds = dice.chance(0.25)
    this.#isStuck = dice.chance(0.5)
    const queues = dice.pick([1, 2, 3])
    this.world = new World(dice.fork('world'), {
      queues,
      // Tiny limits reach with some messages what takes millions otherwise.
      limits: {
        listMin: dice.pick([1, 2, 16]),
        listed: dice.pick([0, 64]),
        idle: this.#hasOperator ? dice.pick([0, 2, 100]) : 100,
        slice: dice.pick([2, 5, 64]),
        readyLow: dice.pick([1, 3, 64]),
        round: dice.pick([3, 64])
      },
      failures: dice.pick([0, 0.02, 0.1]),
      slowReads: dice.pick([0, 0, 0.1]),
      // After a reset or a rewind, only the clock makes a message's handles differ.
      wallStepMs: this.#hasOperator ? 1 : 500
    })
    const topic = { topicName: TOPIC, readQueueNums: queues, writeQueueNums: queues, perm: 6 }
    const more = { topicFilterType: 'SINGLE_TAG', topicSysFlag: 0, order: false } as const
    this.world.apply({
      type: 'putTopic',
      topic: { ...topic, ...more, attributes: { 'order.by': 'KEY' } }
    })
    const attributes = {
      'key.max.inflight': String(dice.pick([1, 1, 3])),
      'key.max.rate': String(dice.pick([0, 0, 100])),
      'key.on.exhausted': this.#holds ? 'HOLD' : 'SKIP'
    }
    const group = { groupName: GROUP, retryMaxTimes: dice.pick([1, 3, 1_000_000]), attributes }
    this.world.apply({ type: 'putGroup', group: group as unknown as GroupSettings })
  }

  async play(): Promise<void> {
    const { world } = this
    const { model } = world
    const dice = this.#dice
    const sometimes = (times: number, event: () => void): void => {
      for (let i = 0; i < times; i++) world.after(dice.below(FAULTY_MS), event)
    }
    for (let i = dice.below(20); i > 0; i--) this.#store()
    sometimes(10 + dice.below(30), () => world.propose(() => this.#store()))
    sometimes(2 + dice.below(5), () => this.#consume(`c${dice.below(99)}`, dice.below(FAULTY_MS)))
    sometimes(dice.below(5), () => world.changeLeader(dice.chance(0.5)))
    if (this.#hasOperator) sometimes(1 + dice.below(6), () => this.#operate())
    if (dice.chance(0.15)) sometimes(1, () => world.propose(() => this.#trim()))
    this.#consume('first', FAULTY_MS)
    await world.run(FAULTY_MS + 50)
    world.isCalm = true
    for (const id of ['x', 'y']) this.#consume(id, Number.POSITIVE_INFINITY)
    this.#retryHeld()
    const left = (): Sent | undefined =>
      model.messages.find(each => model.isOpen(each) && !this.#fails(each))
    if (!(await world.run(CALM_MS, () => left() === undefined)))
      model.violations.push(`${nameOf(left()!)} never comes`)
    this.#isStuck = false
    const isClean = (): boolean =>
      left() === undefined &&
      world.tables.keyed.usage.total === 0 &&
      model.messages.every(
        ({ position, queueId, offset }) =>
          position < model.trimmed || offset < world.tables.consumerOffset(GROUP, TOPIC, queueId)
      )
    if (!(await world.run(CALM_MS, isClean)))
      model.violations.push('messages, keys or offsets are left behind')
    world.dispatcher.stop(new Error('over'))
  }

  #fails(message: Sent): boolean {
    return this.#isStuck && message.key === STUCK_KEY
  }

  #store(): void {
    const { world } = this
    const dice = this.#dice
    const position = world.endPosition
    const number = dice.chance(0.3) ? 0 : dice.below(this.#keys)
    const hasKey = dice.chance(0.9)
    const key = hasKey ? `k${number}` : `@${position}`
    const queueId = (this.#isPinned ? number : dice.below(6)) % world.queues.length
    const offset = world.queues[queueId]!.length
    const fields = {
      ...{ topicBytes: Buffer.from(TOPIC), queueId, queueOffset: offset, flag: 0, sysFlag: 0 },
      ...{ bornTimestamp: 0, bornHost: HOST, storeTimestamp: 0, storeHost: HOST, body: HOST },
      ...{ reconsumeTimes: 0, preparedTransactionOffset: 0 },
      properties: encodeProperties(hasKey ? [['__SHARDINGKEY', key]] : [])
    }
    const stored = Buffer.allocUnsafe(storedMessageSize(fields))
    writeStoredMessage(stored, 0, fields)
    putPhysicalOffset(stored, 0, position)
    const isFiltered = dice.chance(0.05)
    const message = { key, position, queueId, offset, stored, isFiltered, isDone: false }
    world.queues[queueId]!.push(message)
    world.model.add(message)
    world.arrived()
  }

  #somePosition(): number {
    return this.#dice.below(this.world.endPosition / MESSAGE_BYTES + 1) * MESSAGE_BYTES
  }

  #trim(): void {
    this.world.count('trims')
    this.world.model.trimmed = this.#somePosition()
  }

  #operate(): void {
    const { world } = this
    const { model } = world
    const dice = this.#dice
    const key = `k${dice.below(this.#keys)}`
    const way = dice.next()
    if (way < 0.2) void world.operate(operations.skip(key), () => model.freed(key))
    else if (way < 0.35) void world.operate(operations.retry(key), () => model.freed(key))
    else if (way < 0.8) {
      const position = this.#somePosition()
      void world.operate(operations.rewind(key, position), () => {
        world.count('rewinds')
        model.rewound(key, position, delivery => this.#paused.has(delivery))
      })
    } else {
      const targets = world.queues.map(queue => {
        const position = this.#somePosition()
        return queue.filter(message => message.position < position).length
      })
      const offsets = targets.map((offset, queueId) => ({
        group: GROUP,
        topic: TOPIC,
        queueId,
        offset
      }))
      world.propose(() => {
        world.count('resets')
        world.apply({ type: 'setOffsets', offsets })
        model.reset(targets)
      })
    }
  }

  #retryHeld(): void {
    const { world } = this
    for (const [key, { out }] of world.tables.keyed.find(TOPIC, GROUP)?.keys ?? [])
      if (out?.state === 'held' && !(this.#isStuck && key === STUCK_KEY))
        void world.operate(operations.retry(key), () => world.model.freed(key))
    world.after(100, () => this.#retryHeld())
  }

  /** Pops and works until the consumer dies after `forMs`, whatever it has then. */
  #consume(worker: string, forMs: number, attempt = `attempt ${this.#attempts++}`): void {
    const { world } = this
    const dice = this.#dice
    if (forMs <= 0) return
    const { dispatcher, nowMs: askedMs } = world
    const endMs = askedMs + forMs
    const invisibleMs = dice.pick([30, 100, 400])
    const again = (delayMs: number, same?: string): void =>
      world.after(delayMs, () => this.#consume(worker, endMs - world.nowMs, same))
    const want = {
      worker,
      attempt,
      invisibleMs,
      maxMessages: dice.pick([1, 2, 8]),
      maxKeys: dice.pick([1, 8]),
      gateway: undefined,
      fromMax: false,
      // In the end nothing but the dispatcher's own alarms may wake it.
      mayWait: world.isCalm || dice.chance(0.8),
      accepts: (stored: Buffer) => !world.messageOf(stored).isFiltered,
      isGone: () => false,
      hold: () => {
        if (!world.isCalm) world.after(dice.below(200), () => dispatcher.cancel(want))
        return true
      },
      respond: (given: KeyedDelivery | null) => {
        const deliveries =
          given === null ? [] : this.#delivered(given, attempt, askedMs + invisibleMs)
        if (given !== null && !world.isCalm && dice.chance(0.1)) {
          world.count('lost answers')
          again(dice.below(20), dice.chance(0.7) ? attempt : undefined)
          return
        }
        for (const delivery of deliveries) this.#work(delivery, [...delivery.open], endMs)
        again(given === null ? 20 : dice.below(15))
      },
      fail: (error: unknown) => {
        if (error instanceof TypeError) world.model.violations.push(String(error.stack))
        again(dice.below(20), attempt)
      }
    }
    dispatcher.pop(want)
  }

  #delivered({ popTime, messages }: KeyedDelivery, attempt: string, untilMs: number): Delivery[] {
    const { world } = this
    const byKey = new Map<string, Delivery>()
    for (const { stored } of messages) {
      const message = world.messageOf(stored)
      const { key } = message
      const fresh = { key, popTime, attempt, untilMs, open: new Set<Sent>(), isVoid: false }
      byKey.set(key, byKey.get(key) ?? fresh)
      byKey.get(key)!.open.add(message)
      world.count('deliveries')
    }
    for (const delivery of byKey.values()) world.model.delivered(delivery, world.nowMs)
    return [...byKey.values()]
  }

  /** Acknowledges, releases or renews the next message after a while, perhaps too late. */
  #work(delivery: Delivery, rest: Sent[], endMs: number): void {
    const { world } = this
    const { model } = world
    const dice = this.#dice
    if (rest.length === 0) return
    const isWild = !world.isCalm
    world.after(isWild && dice.chance(0.1) ? dice.below(300) : dice.below(8), () => {
      if (world.nowMs >= endMs) return
      const [message] = rest.splice(
        isWild && dice.chance(0.2) ? dice.below(rest.length) : 0,
        1
      ) as [Sent]
      const handle = { queueId: message.queueId, offset: message.offset, popTime: delivery.popTime }
      const askedMs = world.nowMs
      const way = isWild ? dice.next() : 1
      if (way < 0.05 && this.#holds) {
        void world.operate(operations.hold(handle), () => model.freed(message.key))
      } else if (way < 0.15 || this.#fails(message)) {
        const pauseMs = isWild ? dice.below(100) : 300
        void world.operate(operations.pause(handle, pauseMs, dice.pick([0, 1, 1])), () => {
          delivery.untilMs = askedMs + pauseMs
          this.#paused.add(delivery)
        })
      } else if (way < 0.25) {
        void world.operate(operations.renew(handle, 200), () => {
          delivery.untilMs = askedMs + 200
        })
        this.#work(delivery, [message, ...rest], endMs)
      } else void this.#acknowledge(delivery, message).then(() => this.#work(delivery, rest, endMs))
    })
  }

  async #acknowledge(delivery: Delivery, message: Sent): Promise<void> {
    const { world } = this
    const { model } = world
    const handle = { queueId: message.queueId, offset: message.offset, popTime: delivery.popTime }
    const operation = operations.acknowledge([handle])
    while ((await world.operate(operation, () => model.acknowledged(delivery, message))) === null) {
      await new Promise<void>(resolve => world.after(5, resolve))
    }
    // An operator's change, or a hold, may end a delivery before the log has it.
    if (!this.#hasOperator && !this.#holds && model.has(delivery, message, world.nowMs))
      model.violations.push(`the acknowledgement of ${nameOf(message)} was ignored`)
  }
}
