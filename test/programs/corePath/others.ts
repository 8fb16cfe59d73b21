/** The followers and the client of measure.ts. It responds to each order with its error, or ''. */
import process from 'node:process'
import { setTimeout } from 'node:timers/promises'
import { silentLogger } from '../../../src/platform/index.ts'
import { propertiesText, RequestCode, request } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { platform } from '../../helpers/platform.ts'
import { type Order, REQUESTS } from './measure.ts'
import { startMember } from './member.ts'

/** Longer than the period of the conditions, which calls many functions, ms. */
const IDLE_MS = 11_000
const TIMEOUT_MS = 60_000
const TOPIC = 'Plain'

const client = new RemotingClient({ ...platform, logger: silentLogger })

function send(at: number): ReturnType<typeof request> {
  const id = `7F000001${String(at).padStart(24, '0')}`
  const i = propertiesText(Object.entries({ UNIQ_KEY: id, WAIT: 'true', TAGS: 'a' }))
  const fields = { a: 'P', b: TOPIC, c: 'TBW102', d: '4', e: '0', f: '0', g: '1', h: '0', i }
  return request(RequestCode.SEND_MESSAGE_V2, fields, Buffer.alloc(200, 'x'))
}

function pull(at: number): ReturnType<typeof request> {
  return request(RequestCode.PULL_MESSAGE, {
    ...{ consumerGroup: 'G', topic: TOPIC, queueId: '0', queueOffset: String(at) },
    ...{ maxMsgNums: '1', sysFlag: '4', commitOffset: '0', suspendTimeoutMillis: '0' },
    ...{ subscription: 'a', subVersion: '0', expressionType: 'TAG' }
  })
}

async function obey(order: Order): Promise<void> {
  if ('root' in order) await Promise.all([1, 2].map(at => startMember(order.root, order.ports, at)))
  else if (order.load === 'idle') await setTimeout(IDLE_MS)
  else
    for (let at = 0; at < REQUESTS; at++) {
      const command = order.load === 'send' ? send(at) : pull(at)
      const { code, remark } = await client.invoke(order.address, command, TIMEOUT_MS)
      if (code !== 0) throw new Error(`the ${order.load} failed with ${code}: ${remark}`)
    }
}

process.on('message', (order: Order) =>
  obey(order).then(
    () => process.send!(''),
    (error: unknown) => process.send!(String(error))
  )
)
process.on('disconnect', () => process.exit(1))
