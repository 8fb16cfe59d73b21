// tier: thorough (turns simulated disks over many times)
/** With default settings, a full disk rejects only the sends that add to the largest backlog. */
import t from 'tap'
import {
  encodeBatch,
  encodeGatewayStore,
  encodeProperties,
  GatewayHead,
  GatewayStored,
  offsetMessageId,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { FeatureLevel } from '../../../src/store/featureLevel.ts'
import {
  type SimulatedGroups,
  withGroups
} from '../features/scaling/metadataExchange/simulatedGroups.ts'
import { fixtureOf, SEGMENT_BYTES, SMALL } from './retentionFixture.ts'

const DISK_BYTES = 64 * SEGMENT_BYTES
const BODY_BYTES = 15_000
const MESSAGES_PER_DISK = Math.ceil(DISK_BYTES / BODY_BYTES)
const REJECTED = { responseCode: ResponseCode.SERVICE_NOT_AVAILABLE, message: /a backlog occupies/ }

async function onSmallDisk(c: SimulatedGroups, disks = 1) {
  c.machine('a').disk.shownBytes = disks * DISK_BYTES
  const fixture = await fixtureOf(c)
  const { store, admin, broker } = fixture
  const trySend = (topic: string, properties = {}, body = 'm'): Promise<Error | null> =>
    fixture.send(topic, body, properties).then(
      () => null,
      (error: Error) => error
    )
  const bodyOf = (n: number): string => String(n).padEnd(BODY_BYTES)
  return {
    ...fixture,
    trySend,
    /** Sends to `topic` until it is rejected. `each` runs after each accepted send. */
    async flood(
      topic: string,
      each = async (_n: number): Promise<unknown> => null,
      propertiesOf = (_n: number) => ({})
    ) {
      for (let count = 0; count < 3 * MESSAGES_PER_DISK; count++) {
        const error = await trySend(topic, propertiesOf(count), bodyOf(count))
        if (error !== null) return { count, error }
        await each(count)
        await c.pause(50)
      }
      throw new Error(`${topic} was never rejected`)
    },
    /** Sends this many disks of `Filler`, and consumes them. Rejects if a send is rejected. */
    async turnOver(disks: number) {
      for (let n = 0; n < disks * MESSAGES_PER_DISK; n++) {
        await fixture.send('Filler', bodyOf(n))
        await fixture.commit('Fast', 'Filler', store.queues.maxOffset('Filler', 0))
        await c.pause(50)
      }
    },
    async numbersIn(topic: string, count: number) {
      const numbers: number[] = []
      for (let offset = 0; offset < count; offset++) {
        const unit = await store.lookups.unit(topic, 0, offset)
        const { body } = await admin.invoke(broker.address, RequestCode.VIEW_MESSAGE_BY_ID, {
          offset: unit!.physicalOffset
        })
        numbers.push(Number(/(\d+) {1000}/.exec(body!.toString('latin1').slice(88))![1]))
      }
      return numbers
    },
    /** Runs the last command that an error names. */
    runAdvice: ({ message }: Error) => c.run(/.*mqadmin (.*?)(?: \(|$)/.exec(message)![1]!),
    untilAccepted: (topic: string, properties = {}) =>
      c.until(async () => (await trySend(topic, properties)) === null)
  }
}

t.test(
  'one backlog gets most of the disk, is the only one rejected, and loses nothing',
  withGroups(SMALL, async (t, c) => {
    // On a smaller disk, the last segment and the indexes take too large a part.
    const before = await onSmallDisk(c, 2)
    await before.commit('G', 'T', 0)
    const { count, error } = await before.flood(
      'T',
      async n => n % 4 === 0 && before.turnOver(1 / MESSAGES_PER_DISK)
    )
    t.match(error, REJECTED)
    t.match(error.message, /occupies \d\.\d MiB of the \d\.\d MiB .* G has not consumed T/)
    t.ok(
      count * BODY_BYTES >= 0.7 * 2 * DISK_BYTES,
      `${count} of ${2 * MESSAGES_PER_DISK} messages`
    )
    await before.turnOver(1)
    t.match(await before.trySend('T'), REJECTED)
    t.equal(await before.finding('diskFull'), undefined)

    await before.broker.stop()
    await c.kill('a')
    const { flood, numbersIn, commit, untilAccepted, store } = await onSmallDisk(c, 2)
    // The restart has freed a little space.
    t.ok((await flood('T')).count < count / 20, 'the next leader rejects it too')
    t.strictSame(await numbersIn('T', count), [...Array(count).keys()])
    t.equal(store.losses.of('disk'), null)
    await commit('G', 'T', Math.floor(count / 10))
    await untilAccepted('T')
  })
)

t.test(
  'each kind of send is rejected, and accepted work goes on, until the advice is run',
  withGroups(SMALL, async (t, c) => {
    const fixture = await onSmallDisk(c)
    const { broker, store, admin, commit, flood, trySend, fail } = fixture
    const invoke = (code: number, fields: Record<string, string | number>, body: Buffer) =>
      admin.invoke(broker.address, code, fields, body)
    await commit('G', 'T', 0)
    await fixture.send('T', 'due', { TIMER_DELAY_SEC: '60' })
    const { count, error } = await flood('T')
    for (const properties of [{ DELAY: '1' }, { TIMER_DELAY_SEC: '5' }, { TRAN_MSG: 'true' }])
      t.match(await trySend('T', { ...properties, PGROUP: 'P', UNIQ_KEY: 'A' }), REJECTED)
    const body = Buffer.from('m')
    const properties = encodeProperties(new Map([['UNIQ_KEY', 'A']]))
    const batch = encodeBatch([{ flag: 0, body, properties }])
    const head = { a: 'P', b: 'T', c: '', d: 1, e: 0, f: 0, g: 1, h: 0, m: 'true' }
    await t.rejects(invoke(RequestCode.SEND_BATCH_MESSAGE, head, batch), REJECTED)

    const message = { spread: 0, bornTimestamp: 1, bornHost: Buffer.alloc(8), account: '' }
    const messages = ['T', 'Filler'].map(topic => ({ ...message, topic, properties, body }))
    const request = encodeGatewayStore(GatewayHead.of({ gateway: 'g', sequence: 1 }), messages)
    const { refused } = GatewayStored.decode(
      (await invoke(RequestCode.GATEWAY_STORE, {}, request)).body
    )
    t.match(refused, { length: 1, 0: { at: 0, reason: REJECTED.message } })
    t.equal(store.queues.maxOffset('Filler', 0), 1, "the gateway's other message is stored")

    const step = async (topic: string) => {
      const unit = await store.lookups.unit(topic, 0, store.queues.maxOffset(topic, 0) - 1)
      const offset = unit!.physicalOffset
      const messageId = topic === 'T' ? offsetMessageId(broker.storeHost, offset) : 'A'
      const job = { consumerGroup: 'G', topic, offset, messageId, attemptId: 'attempt1' }
      return invoke(RequestCode.COMPLETE_MESSAGE, { ...job, topics: 'T', queueIds: '0' }, batch)
    }
    await t.rejects(step('Filler'), REJECTED)
    await t.resolves(step('T'), 'a job of the backlog may be replaced with its successor')
    await fail('G', 'T', 0, 1)
    await c.until(() => store.queues.maxOffset('%RETRY%G', 0) === 1)
    await c.until(() => store.queues.maxOffset('T', 0) === count + 2)
    t.match(await trySend('T'), REJECTED, 'the retry and the timer were stored meanwhile')

    await fixture.runAdvice(error)
    await fixture.untilAccepted('T')
    await fixture.turnOver(0.5)
  })
)

t.test(
  'dead letters that fill the disk stop only the topic that they come from',
  withGroups(SMALL, async (t, c) => {
    const { send, commit, fail, flood, turnOver, runAdvice, untilAccepted } = await onSmallDisk(c)
    await send('Filler', 'an occasional failure')
    await fail('G', 'Filler', 0)
    const { error } = await flood('T', async n => {
      await fail('G', 'T', n)
      await commit('G', 'T', n + 1)
    })
    t.match(error.message, 'The dead letters of G are unresolved')
    await turnOver(0.3)
    await runAdvice(error)
    await untilAccepted('T')
  })
)

t.test(
  'a long retention that fills the disk stops its topic until it is shortened',
  withGroups(SMALL, async (t, c) => {
    const { broker, flood, turnOver, untilAccepted } = await onSmallDisk(c)
    await c.run('updateTopic -c C -t T -r 3 -w 2 -o true -a +message.type=NORMAL')
    const before = broker.topics.find('T')!
    await c.run('setRetention -t T -r 720')
    const attributes = { ...before.attributes, 'reserve.time': '720' }
    t.strictSame(broker.topics.find('T'), { ...before, attributes })
    t.match((await flood('T')).error.message, 'mqadmin setRetention -t T -r <hours>')
    await turnOver(0.3)
    for (const _ of ['set', 'not set']) await c.run('setRetention -t T -r default')
    t.strictSame(broker.topics.find('T'), before)
    await untilAccepted('T')
  })
)

t.test(
  'below feature level 5, the error and the condition name the upgrade, which ends the outage',
  withGroups(SMALL, async (t, c) => {
    // The group starts as one that was upgraded.
    const { initialize } = FeatureLevel.prototype
    FeatureLevel.prototype.initialize = function () {
      return initialize.call(this, false)
    }
    t.teardown(() => void Object.assign(FeatureLevel.prototype, { initialize }))
    const { send, commit, flood, finding, turnOver, bodies, untilAccepted } = await onSmallDisk(c)
    await commit('G', 'T', 0)
    await send('T', 'owed')
    const { error } = await flood('Filler')
    t.match(error.message, /G has not consumed T.* mqadmin upgradeFeatureLevel/)
    t.match(await finding('backlogFillsDisk'), /^T \(G\).* mqadmin upgradeFeatureLevel/)
    await c.run('upgradeFeatureLevel -c C')
    await untilAccepted('Filler')
    await turnOver(1)
    t.strictSame(await bodies('T', 'G'), ['owed'])
  })
)

t.test(
  'a release lasts until its group has caught up, and can then be made again',
  withGroups(SMALL, async (t, c) => {
    const { store, send, commit, flood, runAdvice, untilAccepted } = await onSmallDisk(c)
    const isOwed = async (): Promise<boolean> => {
      await store.cleanExpired()
      return (await store.retention.topics()).some(({ topic, owed }) => topic === 'T' && owed > 0)
    }
    await commit('G', 'T', 0)
    await runAdvice((await flood('T')).error)
    await untilAccepted('T')
    await t.rejects(flood('T'), /never rejected/)
    t.equal(await isOwed(), false, 'the deletion of its backlog does not end the release')
    await commit('G', 'T', store.queues.maxOffset('T', 0))
    await send('T', 'next')
    t.equal(await isOwed(), true)
    await c.run('releaseBacklog -g G -t T')
    t.equal(await isOwed(), false)
  })
)

t.test(
  'deduplication windows that fill the disk stop only the sends with new keys',
  withGroups(SMALL, async (t, c) => {
    const { commit, flood, trySend, turnOver } = await onSmallDisk(c)
    const keyed = (n: number) => ({ UNIQ_KEY: `A${n}`, LMQ_DEDUPLICATION_KEY: `k${n}` })
    const { error } = await flood('T', n => commit('G', 'T', n + 1), keyed)
    t.match(error, REJECTED)
    t.match(error.message, 'deduplication windows')
    t.equal(await trySend('T'), null)
    t.equal(await trySend('T', keyed(0)), null, 'a duplicate is still recognized')
    await turnOver(0.3)
  })
)

t.test(
  'a backlog in light message queues stops only the sends to those',
  withGroups({ ...SMALL, enableLmq: 'true', enableMultiDispatch: 'true' }, async (t, c) => {
    const { send, commit, flood, trySend, runAdvice, untilAccepted } = await onSmallDisk(c)
    const light = { INNER_MULTI_DISPATCH: '%LMQ%q' }
    await send('T', 'first', light)
    await commit('G', '%LMQ%q', 0)
    const { error } = await flood('T', undefined, () => light)
    t.match(error.message, 'G has not consumed its light message queues')
    t.equal(await trySend('T'), null)
    await runAdvice(error)
    await untilAccepted('T', light)
  })
)

t.test(
  'timers that occupy a quarter of the disk leave the backlog less of it',
  withGroups(SMALL, async (t, c) => {
    const { send, commit, flood, trySend, turnOver } = await onSmallDisk(c)
    for (let n = 0; n < MESSAGES_PER_DISK / 4; n++)
      await send('Filler', 'x'.repeat(BODY_BYTES), { TIMER_DELAY_SEC: '3600' })
    await commit('G', 'T', 0)
    t.match((await flood('T')).error, REJECTED)
    t.equal(await trySend('Filler'), null)
    await turnOver(1)
  })
)

t.test(
  'a producer that outruns the trims is slowed, and none of its sends is rejected',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, commit, trySend, send, numbersIn } = await onSmallDisk(c)
    const { disk } = broker.platform
    const remove = disk.remove.bind(disk)
    disk.remove = path => c.pause(100).then(() => remove(path))
    await commit('G', 'T', 0)
    await send('T', '0'.padEnd(BODY_BYTES))
    const errors: Error[] = []
    for (let n = 0; n < 3 * MESSAGES_PER_DISK; n++) {
      const error = await trySend('Filler', {}, 'x'.repeat(BODY_BYTES))
      if (error !== null) errors.push(error)
      if (n % 8 === 0) await commit('Fast', 'Filler', store.queues.maxOffset('Filler', 0))
    }
    t.equal(errors[0]?.message, undefined, `${errors.length} were rejected`)
    t.strictSame(await numbersIn('T', 1), [0])
  })
)
