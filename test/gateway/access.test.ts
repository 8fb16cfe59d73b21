// tier: default
import t from 'tap'
import { typedResponse } from '../../src/client/cluster/caller.ts'
import type { Backend } from '../../src/client/parts.ts'
import { AccessCheck, GrantedPermissions } from '../../src/gateway/index.ts'
import { AccessUpdates, RequestCode, response } from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const claimant = { accessKey: 'shop', address: '10.0.0.1', signature: 's', signedText: 't' }
const SEND = { kind: 'send', topic: 'Orders' } as const

/** A pass with one permission, and its broker. */
async function fixture(updates: AccessUpdates) {
  const clock = new FakeClock()
  const broker = { changes: updates, refusal: null as string | null, answers: true }
  const invoke = async () => {
    if (!broker.answers) throw new Error('no broker answers')
    const fields = broker.refusal === null ? null : { refusal: broker.refusal }
    const body = AccessUpdates.encode(broker.changes)
    return typedResponse(RequestCode.CHECK_ACCESS, response(0, null, fields, body), 'broker')
  }
  const group = { cluster: 'C', brokerName: 'a', brokerAddrs: new Map([[0, 'broker']]) }
  const command = { decodeBody: () => ({ brokerAddrTable: new Map([['a', group]]) }) }
  const backend = {
    platform: { clock },
    actingFor: (): unknown => backend,
    routes: { onChange() {}, get: async () => null },
    nameServers: { request: async () => ({ command }), cluster: async () => 'C' },
    caller: { request: invoke, call: async () => response(1), query: async () => new Map() }
  }
  const check = new AccessCheck(backend as unknown as Backend, true)
  const lost: string[] = []
  await new GrantedPermissions(check, claimant, reason => lost.push(reason)).rejection(SEND)
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 250) {
      await new Promise(setImmediate)
      clock.advance(250)
    }
    await new Promise(setImmediate)
  }
  await pass(250)
  return { broker, lost, pass }
}

const UPDATES = { epoch: 'a', count: 0, users: [] }

t.test(
  'a change of its user ends a pass within a second, that of another user does not',
  async t => {
    const { broker, lost, pass } = await fixture(UPDATES)
    Object.assign(broker, {
      refusal: 'denied',
      changes: { epoch: 'a', count: 1, users: ['other'] }
    })
    await pass(1_000)
    t.strictSame(lost, [])
    broker.changes = { epoch: 'a', count: 2, users: ['shop'] }
    await pass(500)
    t.strictSame(lost, ['denied'])
  }
)

t.test(
  'decisions stay valid while no broker responds, and another broker reevaluates them',
  async t => {
    const { broker, lost, pass } = await fixture(UPDATES)
    broker.answers = false
    await pass(2_000)
    t.strictSame(lost, [])
    Object.assign(broker, { answers: true, refusal: 'denied', changes: { ...UPDATES, epoch: 'b' } })
    await pass(500)
    t.strictSame(lost, ['denied'])
  }
)
