/** Clients that keep running through forks without being notified of them. */
import {
  ClientError,
  type MessageQueue,
  Producer,
  PushConsumer
} from '../../../../src/client/index.ts'
import { type PoppedMessage, PopReader, QueueReader } from '../../../helpers/readers.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { withRetries } from '../retry.ts'
import type { Checker } from './checker.ts'
import { count, readStrictly, seekAndRead } from './checkpointReaders.ts'
import type { Environment } from './environment.ts'
import { JmsSubscriber, MqttSubscriber, type Subscriber } from './gatewayClients.ts'
import { crashGateways, startGateways } from './gateways.ts'

export const TOPIC = 'Forked'
const RETRY_MS = 500
const LONG_POLL_MS = 3_000
const DELAY_MS_MAX = 4_000
/** Share of the readers that sleep through a fork. */
const SLEEP_SHARE = 0.5

/** Resolves to null if the cluster fails the call. */
async function attempt<T>(environment: Environment, call: Promise<T>): Promise<T | null> {
  try {
    return await call
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    await environment.scheduler.delay(RETRY_MS)
    return null
  }
}

/** Holds a client up while it is closed. */
class Gate {
  #opened: Promise<void> | null = null
  #open: () => void = () => {}

  close(): void {
    this.#opened ??= new Promise(resolve => {
      this.#open = resolve
    })
  }

  open(): void {
    this.#opened = null
    this.#open()
  }

  /** Resolves to whether it had to wait. */
  async pass(): Promise<boolean> {
    if (this.#opened === null) return false
    await this.#opened
    return true
  }
}

export class Clients {
  readonly #environment: Environment
  readonly #checker: Checker
  readonly #random: SeededRandom
  readonly #queues: readonly MessageQueue[]
  readonly #readerGates: Gate[] = []
  readonly #producerGate = new Gate()
  #sending: Promise<unknown> = Promise.resolve()

  constructor(environment: Environment, checker: Checker, random: SeededRandom) {
    this.#environment = environment
    this.#checker = checker
    this.#random = random
    this.#queues = Array.from({ length: environment.plan.queues }, (_, queueId) => queueOf(queueId))
  }

  /** Starts the readers at the empty topic, then the producer. */
  async start(): Promise<void> {
    const environment = this.#environment
    await this.#startSubscribers()
    this.#startPulling(true)
    await this.#startPushConsumer('clustering')
    this.#startPulling(false)
    await this.#startPushConsumer('broadcasting')
    this.#startCalculating('seeking', seekAndRead)
    this.#startCalculating('counting', count)
    environment.background(this.#pop(this.#random.fork('pop')))
    environment.background(this.#produce(this.#random.fork('producer')))
  }

  /** Stops some readers where they are, with their offsets and handles. */
  suspendSomeReaders(): void {
    for (const gate of this.#readerGates) if (this.#random.chance(SLEEP_SHARE)) gate.close()
  }

  resumeReaders(): void {
    for (const gate of this.#readerGates) gate.open()
  }

  /** Resolves when no send is in flight. */
  async suspendProducer(): Promise<void> {
    this.#producerGate.close()
    await this.#sending
  }

  resumeProducer(): void {
    this.#producerGate.open()
  }

  /** Returns the bodies of all messages in the topic, as a new client reads them. */
  async readTopic(): Promise<string[]> {
    const reader = new QueueReader({ ...this.#environment.clientOptions, group: 'audit' })
    const bodies: string[] = []
    for (const queue of this.#queues) {
      await this.#environment.until(`queue ${queue.queueId} can be read`, async () => {
        const read = await attempt(this.#environment, readQueue(reader, queue))
        bodies.push(...(read ?? []))
        return read !== null
      })
    }
    await reader.close()
    return bodies
  }

  /** Like `readTopic`, as a new job that counts offsets. */
  async countTopic(): Promise<string[]> {
    const environment = this.#environment
    const bodies: string[] = []
    for (const { queueId } of this.#queues) {
      const names = { consumerGroup: 'audit', topic: TOPIC, queueId }
      await environment.until(`queue ${queueId} can be counted`, async () => {
        const read = await readStrictly({ environment, names })
        bodies.push(...(read ?? []))
        return read !== null
      })
    }
    return bodies
  }

  #startCalculating(consumerGroup: string, read: typeof count): void {
    const consumed = this.#checker.reader(consumerGroup)
    const gate = this.#gate()
    for (const { queueId } of this.#queues) {
      const random = this.#random.fork(`${consumerGroup}${queueId}`)
      const names = { consumerGroup, topic: TOPIC, queueId }
      const environment = this.#environment
      environment.background(
        read({ environment, random, names, consumed, awake: () => gate.pass() })
      )
    }
  }

  async #startSubscribers(): Promise<void> {
    const environment = this.#environment
    const { gateways, plan } = environment
    for (const machine of gateways) await startGateways(environment, machine)
    const consumed = this.#checker.reader('mqtt')
    const mqtt = new MqttSubscriber(environment, TOPIC, consumed)
    const jms = new JmsSubscriber(environment, TOPIC, this.#checker.reader('jms'))
    for (const [name, subscriber] of Object.entries({ mqtt, jms })) {
      await environment.until(`${name} subscribes`, () => subscriber.connect(gateways[0]!))
      environment.background(this.#reconnect(subscriber, this.#random.fork(name)))
    }
    // No copy of a session survives a wipe of its home. The CONNACK reports that, and the
    // application reads the messages before its new subscription from the topic.
    mqtt.onNewSession = () => {
      environment.count('sessions wiped')
      if (plan.hasSecondGroup || !plan.forks.includes('wipe'))
        environment.violation('the MQTT session is lost')
      environment.background(this.readTopic().then(bodies => bodies.map(consumed)))
    }
    if (plan.hasFaults)
      environment.background(crashGateways(environment, this.#random.fork('gateways')))
  }

  /** Moves a subscriber between the gateways. It is offline while it sleeps. */
  async #reconnect(subscriber: Subscriber, random: SeededRandom): Promise<void> {
    const { scheduler, gateways } = this.#environment
    const gate = this.#gate()
    for (;;) {
      await scheduler.delay(random.skewed(200, 8_000))
      subscriber.disconnect()
      await scheduler.delay(random.skewed(1, 1_000))
      await gate.pass()
      while (!(await subscriber.connect(random.pick(gateways)))) await scheduler.delay(RETRY_MS)
    }
  }

  #gate(): Gate {
    const gate = new Gate()
    this.#readerGates.push(gate)
    return gate
  }

  /** Sends each body once. Some messages wait in the broker, and are due after a fork. */
  async #produce(random: SeededRandom): Promise<void> {
    const environment = this.#environment
    const options = { sendRetries: 0, retryWithinMs: 1, newTopicQueues: environment.plan.queues }
    const producer = new Producer({
      ...environment.clientOptions,
      ...options,
      producerGroup: 'producer'
    })
    await withRetries(environment.clients, RETRY_MS, () => producer.start())
    for (let sequence = 0; ; sequence++) {
      await this.#producerGate.pass()
      const [kind, delay] = random.chance(0.8)
        ? ['plain', {}]
        : random.chance(0.5)
          ? ['delayed', { delayLevel: 1 + random.below(4) }]
          : ['timed', { delayMs: 1 + random.below(DELAY_MS_MAX) }]
      const body = `${kind}${sequence}`
      const acknowledged = this.#checker.sending(body)
      this.#sending = attempt(
        environment,
        producer.send({ topic: TOPIC, body, ...delay }).then(acknowledged)
      )
      await this.#sending
      await environment.scheduler.delay(random.waitMs(environment.plan.sendPauseMs))
    }
  }

  #startPulling(isGroup: boolean): void {
    const name = isGroup ? 'pull-group' : 'pull-own-offsets'
    const consumed = this.#checker.reader(name)
    const gate = this.#gate()
    for (const queue of this.#queues) {
      const random = this.#random.fork(`${name}${queue.queueId}`)
      this.#environment.background(this.#pull(name, isGroup, queue, gate, consumed, random))
    }
  }

  /**
   * Pulls as RocketMQ's clients do: it continues at whatever offset the response names. After a
   * sleep it may be a new process, which has the offset from its file, or asks for its group's and
   * starts at the end without one (CONSUME_FROM_LAST_OFFSET).
   */
  async #pull(
    group: string,
    isGroup: boolean,
    queue: MessageQueue,
    gate: Gate,
    consumed: (body: string) => void,
    random: SeededRandom
  ): Promise<void> {
    const environment = this.#environment
    const connect = (): QueueReader =>
      new QueueReader({ ...environment.clientOptions, group, retryWithinMs: 1 })
    const storedOffset = async (): Promise<number> =>
      (await reader.committed(queue)) ?? (await reader.maxOffset(queue))
    let reader = connect()
    let offset = 0
    for (;;) {
      if ((await gate.pass()) && random.chance(0.5)) {
        environment.count('readers restarted')
        if (isGroup) await attempt(environment, reader.commitOffset(queue, offset))
        await reader.close()
        reader = connect()
        if (isGroup) offset = await withRetries(environment.clients, RETRY_MS, storedOffset)
      }
      const options = { maxMessages: 1 + random.below(32), waitMs: LONG_POLL_MS }
      const result = await attempt(environment, reader.fetch(queue, offset, options))
      if (result === null) continue
      for (const { body } of result.messages) consumed(body.toString())
      offset = result.nextOffset
      if (result.status === 'offsetIllegal') await environment.scheduler.delay(RETRY_MS)
      if (isGroup && random.chance(0.3))
        await attempt(environment, reader.commitOffset(queue, offset))
    }
  }

  /** Starts our own client, whose listener hangs while it sleeps. */
  async #startPushConsumer(messageModel: 'clustering' | 'broadcasting'): Promise<void> {
    const group = `push-${messageModel}`
    const consumed = this.#checker.reader(group)
    const gate = this.#gate()
    const consumer = new PushConsumer({
      ...this.#environment.clientOptions,
      group,
      messageModel,
      consumeFrom: 'first',
      offsetDirectory: '/offsets',
      pullSuspendMs: LONG_POLL_MS,
      rebalanceIntervalMs: 5_000,
      // It stops pulling soon after its listener does.
      queueMessagesMax: 2,
      listener: async messages => {
        await gate.pass()
        for (const { body } of messages) consumed(body.toString())
        return 'done' as const
      }
    })
    consumer.subscribe(TOPIC)
    await withRetries(this.#environment.clients, RETRY_MS, () => consumer.start())
  }

  /**
   * Pops, and lets some messages time out. It keeps handles for a while, also across forks: an old
   * handle must not acknowledge the new message that it has just let go.
   */
  async #pop(random: SeededRandom): Promise<void> {
    const environment = this.#environment
    const consumed = this.#checker.reader('pop')
    const gate = this.#gate()
    const options = { group: 'pop', topic: TOPIC, retryWithinMs: 1 }
    const reader = new PopReader({ ...environment.clientOptions, ...options })
    await withRetries(environment.clients, RETRY_MS, () => reader.start())
    const handles: PoppedMessage[] = []
    for (;;) {
      await gate.pass()
      const calledMs = environment.nowMs
      const invisibleMs = Math.round(random.between(1_000, 5_000))
      const popped = await attempt(
        environment,
        reader.receive({ invisibleMs, waitMs: LONG_POLL_MS })
      )
      const done: PoppedMessage[] = []
      for (const message of popped ?? []) {
        this.#checker.popped(message.body.toString(), calledMs)
        if (message.deliveryAttempt < 3 && random.chance(0.3)) {
          const stale = handles.filter(old => isAtSameOffset(old, message))
          environment.count('stale handles used', stale.length)
          done.push(...stale)
          continue
        }
        consumed(message.body.toString())
        handles.push(message)
        if (random.chance(0.9)) done.push(message)
      }
      if (random.chance(0.1) && handles.length > 0) done.push(random.pick(handles))
      for (const message of done) await attempt(environment, reader.ack(message))
    }
  }
}

function queueOf(queueId: number): MessageQueue {
  return { topic: TOPIC, brokerName: 'b', queueId }
}

function isAtSameOffset(a: PoppedMessage, b: PoppedMessage): boolean {
  return a.queue.queueId === b.queue.queueId && a.queueOffset === b.queueOffset
}

async function readQueue(reader: QueueReader, queue: MessageQueue): Promise<string[]> {
  const bodies: string[] = []
  const end = await reader.maxOffset(queue)
  for (let offset = await reader.minOffset(queue); offset < end; ) {
    const { messages, nextOffset } = await reader.fetch(queue, offset)
    bodies.push(...messages.map(({ body }) => body.toString()))
    if (nextOffset === offset) break
    offset = nextOffset
  }
  return bodies
}
