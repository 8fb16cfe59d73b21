/** A poison message, a rolling deployment and a retired machine, each across a migration. */
import assert from 'node:assert/strict'
import { Producer, PushConsumer } from '../../../src/client/index.ts'
import { LanguageCode, RequestCode } from '../../../src/protocol/index.ts'
import { until } from '../operating/machines.ts'
import { log } from './log.ts'
import { MasterClient } from './masterClient.ts'
import { CLIENT } from './traffic.ts'
import { readQueue } from './views.ts'

const POISON = ['poison0', 'poison1', 'poison2']
const JOBS = 20

/** The applications of one topic, which has one queue. */
export class OrdinaryDay {
  readonly topic: string
  readonly #masterClient: MasterClient
  readonly #producer = new Producer({ ...CLIENT, producerGroup: 'DayProducer' })
  readonly #consumers: PushConsumer[] = []
  /** Bodies for which the failing handler was called. */
  readonly #attempts: string[] = []
  #releaseHandlers = (): void => {}

  constructor(masterClient: MasterClient, topic: string) {
    this.#masterClient = masterClient
    this.topic = topic
  }

  /** Resolves when a handler holds RocketMQ's deliveries of the poison messages. */
  async begin(): Promise<void> {
    const { topic } = this
    await this.#producer.start()
    await until('its route', () => this.#producer.queues(topic))
    for (const body of POISON) await this.#producer.send({ topic, tag: 'poison', body })
    const released = new Promise<void>(resolve => {
      this.#releaseHandlers = resolve
    })
    await this.#consume('Failing', 'poison', false, async body => {
      this.#attempts.push(body)
      await released
      return 'later'
    })
    await until('the poison messages', async () => new Set(this.#attempts).size === POISON.length)
  }

  /** Continues after the cutover. Rejects if a message is lost. */
  async finish(): Promise<void> {
    this.#releaseHandlers()
    await this.#rollOut()
    await this.sendBackToStoreHost('Replaced')
    await this.#untilDeadLetters('Failing', POISON)
    assert.deepEqual(new Set(this.#attempts), new Set(POISON), 'messages of the failing handler')
    await Promise.all([this.#producer, ...this.#consumers].map(client => client.close()))
    log('the poison messages are dead letters, and the rollout has skipped nothing')
  }

  /** Fails a message from RocketMQ's time at its store host, as the clients for Go and C++ do. */
  async sendBackToStoreHost(application: string): Promise<void> {
    const go = new MasterClient(LanguageCode.GO)
    go.address = this.#masterClient.address
    const { storeHost, physicalOffset, properties, body } = (await readQueue(go, this.topic, 0))
      .messages[0]!
    go.address = `${storeHost.address}:${storeHost.port}`
    assert.ok(!go.isAtRocketMq, `the store host ${go.address} is to be retired`)
    await go.call(RequestCode.CONSUMER_SEND_MSG_BACK, {
      ...{ group: this.topic + application, offset: physicalOffset, delayLevel: -1 },
      ...{ originTopic: this.topic, originMsgId: properties.get('UNIQ_KEY')! }
    })
    await go.client.close()
    await this.#untilDeadLetters(application, [String(body)])
  }

  async #rollOut(): Promise<void> {
    const { topic } = this
    const done = new Set<string>()
    let sent = 0
    for (const tags of [['v1'], ['v1', 'v2']]) {
      const probe = `${tags.at(-1)} probe`
      let isReceiving = false
      await this.#consume('Workers', tags.join('||'), true, async body => {
        assert.ok(tags.includes(body.slice(0, 2)), `${body} has reached a worker for ${tags}`)
        if (body === probe) isReceiving = true
        if (!body.endsWith('probe')) done.add(body)
        return 'done'
      })
      // The guide demands that a member runs before its tag is sent.
      await until(`a worker for ${tags}`, async () => {
        await this.#producer.send({ topic, tag: tags.at(-1)!, body: probe })
        return isReceiving
      })
      for (const end = sent + JOBS; sent < end; sent++) {
        const tag = tags[sent % tags.length]!
        await this.#producer.send({ topic, tag, body: `${tag} ${sent}` })
      }
      await until(`all jobs with the tags ${tags}`, async () => done.size === sent)
    }
  }

  async #consume(
    application: string,
    filter: string,
    isWorker: boolean,
    handle: (body: string) => Promise<'done' | 'later'>
  ): Promise<void> {
    const consumer = new PushConsumer({
      ...CLIENT,
      group: this.topic + application,
      consumeFrom: 'first',
      rebalanceIntervalMs: 2_000,
      maxReconsumeTimes: 1,
      isWorker,
      // As in `mq.consume`. Without it, a worker pulls.
      byPriority: isWorker,
      listener: ([message]) => handle(String(message!.body))
    })
    consumer.subscribe(this.topic, filter)
    this.#consumers.push(consumer)
    await consumer.start()
  }

  async #untilDeadLetters(application: string, bodies: readonly string[]): Promise<void> {
    const topic = `%DLQ%${this.topic}${application}`
    await until(topic, async () => {
      const { messages } = await readQueue(this.#masterClient, topic, 0)
      assert.deepEqual(new Set(messages.map(({ body }) => String(body))), new Set(bodies))
      return true
    })
  }
}
