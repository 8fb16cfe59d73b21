// tier: default
import t from 'tap'
import { ClientError } from '../../src/client/index.ts'
import type { ClientInstance, PoppedMessage } from '../../src/client/parts.ts'
import { GatewayPops } from '../../src/gateway/index.ts'
import { deliveryOf } from '../../src/gateway/pops.ts'
import { silentLogger, type Timer } from '../../src/platform/index.ts'
import {
  BatchAckMessageRequestBody,
  encodePopHandle,
  RequestCode,
  ResponseCode
} from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'

interface Asked {
  readonly code: number
  readonly body: Buffer | undefined
  answer(): void
}

/** Brokers whose responses the test controls. */
function brokers() {
  const asked: Asked[] = []
  const invoke = (_: string, code: number, __: object, options: { body?: Buffer } = {}) =>
    new Promise(resolve =>
      asked.push({ code, body: options.body, answer: () => resolve({ extFields: {} }) })
    )
  const backend = {
    platform,
    logger: silentLogger,
    caller: { request: invoke },
    actingFor: () => backend,
    leader: async () => 'leader'
  }
  return { asked, pops: new GatewayPops(backend as unknown as ClientInstance) }
}

function popped(offset: number): PoppedMessage {
  const handle = encodePopHandle({
    startOffset: offset,
    popTime: 1,
    invisibleMs: 60_000,
    reviveQueueId: 0,
    mark: 0,
    brokerName: 'b',
    queueId: 0,
    offset
  } as unknown as Parameters<typeof encodePopHandle>[0])
  return { topic: 'T', handle, queue: { brokerName: 'b' } } as unknown as PoppedMessage
}

async function reach(asked: readonly Asked[], count: number): Promise<void> {
  while (asked.length < count) await new Promise(resolve => setImmediate(resolve))
}

t.test('after a leader has fallen silent, the next one hears that the gateway lives', async t => {
  const asked: string[] = []
  let leader = 'silent'
  let tick = (): void => {}
  const every = (_: number, callback: () => void): Timer => {
    tick = callback
    return { cancel: () => {} }
  }
  const backend = {
    platform: { ...platform, clock: { ...platform.clock, every } },
    logger: silentLogger,
    clientId: 'g',
    actingFor: () => backend,
    leader: async () => leader,
    routes: {
      refresh: async () => {
        leader = 'next'
      }
    },
    caller: {
      call: async () => ({ code: ResponseCode.PULL_NOT_FOUND, header: {} }),
      request: async (address: string) => {
        asked.push(address)
        if (address === 'silent') throw new ClientError('TIMEOUT', 'did not answer')
      }
    }
  }
  const pops = new GatewayPops(backend as unknown as ClientInstance)
  await pops.pop({ group: 'G', user: '' }, { topic: 'T', brokerName: 'b' })
  pops.addHolder(t)
  for (let i = 0; i < 2; i++) {
    tick()
    await new Promise(resolve => setImmediate(resolve))
  }
  t.strictSame(asked, ['silent', 'next'])
})

t.test('shutdown waits for the outcome of messages of all groups', async t => {
  const { asked, pops } = brokers()
  pops.leases.acknowledge(deliveryOf({ group: 'one', user: '' }, popped(1)))
  pops.leases.acknowledge(deliveryOf({ group: 'two', user: '' }, popped(2)))
  pops.deadLetter({ group: 'one', user: '' }, popped(3))
  let isSettled = false
  const settled = pops.settled().then(() => {
    isSettled = true
  })
  await reach(asked, 2)
  const codes = [RequestCode.BATCH_ACK_MESSAGE, RequestCode.CONSUMER_SEND_MSG_BACK]
  t.strictSame(new Set(asked.map(({ code }) => code)), new Set(codes))
  const groups = asked.flatMap(({ body }) =>
    body === undefined ? [] : BatchAckMessageRequestBody.decode(body).acks
  )
  t.match(groups, [{ consumerGroup: 'one' }, { consumerGroup: 'two' }], 'in one request')
  for (const { answer } of asked) answer()
  await reach(asked, 3)
  t.equal(isSettled, false, 'the dead letter has to be acknowledged')
  asked[2]!.answer()
  await settled
  t.equal(asked.length, 3)
})
