/** A POP consumer of RocketMQ 5 that leaves messages in flight when the broker is replaced. */
import { decodeStoredMessages, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { until } from '../operating/machines.ts'
import type { MasterClient } from './masterClient.ts'
import { BROKER_NAME } from './source.ts'

export const POPPED = 'Popped'
const GROUP = 'Popper'
/** Invisible times: one ends during a move, and the other outlasts the run. */
const [SHORT_MS, LONG_MS] = [5_000, 3_600_000]

export class Pops {
  readonly #masterClient: MasterClient
  readonly #random: SeededRandom
  /** Bodies that were sent, and not acknowledged yet. */
  readonly #owed = new Set<string>()
  #sent = 0

  constructor(masterClient: MasterClient, random: SeededRandom) {
    this.#masterClient = masterClient
    this.#random = random
  }

  /** Sends messages, pops most of them, and acknowledges some. */
  async run(): Promise<void> {
    const random = this.#random
    const group = Buffer.from(JSON.stringify({ groupName: GROUP }))
    await this.#masterClient.call(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, group)
    for (let n = 0; n < 20; n++) {
      const body = String(++this.#sent)
      const header = { a: 'Writers', b: POPPED, c: 'TBW102', d: 4, e: random.int(0, 1), f: 0 }
      const fields = { ...header, g: Date.now(), h: 0, i: `UNIQ_KEY\u0001P${body}\u0002`, j: 0 }
      await this.#masterClient.call(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from(body))
      this.#owed.add(body)
    }
    for (let n = 0; n < 5; n++)
      await this.#pop(random.int(1, 4), random.pick([SHORT_MS, LONG_MS]), () => random.chance(0.6))
  }

  /** Pops and acknowledges everything. Rejects if a message is skipped. */
  async drain(): Promise<void> {
    await until('popped messages', async () => {
      while ((await this.#pop(32, LONG_MS, () => true)) > 0);
      if (this.#owed.size > 0) throw new Error(`never delivered again: ${[...this.#owed]}`)
      return true
    })
  }

  /** Resolves to the number of messages. */
  async #pop(maxMsgNums: number, invisibleTime: number, acknowledges: () => boolean) {
    const { code, body, extFields, remark } = await this.#masterClient.attempt(
      RequestCode.POP_MESSAGE,
      {
        ...{ consumerGroup: GROUP, topic: POPPED, queueId: -1, maxMsgNums, invisibleTime },
        ...{
          pollTime: 0,
          bornTime: Date.now(),
          initMode: 0,
          expType: 'TAG',
          exp: '*',
          order: false
        }
      }
    )
    if (code === ResponseCode.POLLING_TIMEOUT || code === ResponseCode.PULL_NOT_FOUND) return 0
    if (code !== ResponseCode.SUCCESS) throw new Error(`a POP failed: ${code} ${remark}`)
    const { popTime, reviveQid, startOffsetInfo = '' } = extFields!
    const messages = decodeStoredMessages(body!)
    for (const { queueId, queueOffset: offset, properties, body, reconsumeTimes } of messages) {
      if (!acknowledges()) continue
      const queue = `${reconsumeTimes > 0 ? 1 : 0} ${queueId} `
      const start = startOffsetInfo.split(';').find(each => each.startsWith(queue))
      const own = [start?.slice(queue.length), popTime, invisibleTime, reviveQid, 0, BROKER_NAME]
      const extraInfo = properties.get('POP_CK') ?? [...own, queueId].join(' ')
      const topic = extraInfo.split(' ')[4] === '0' ? POPPED : `%RETRY%${GROUP}_${POPPED}`
      const fields = { consumerGroup: GROUP, topic, queueId, offset, extraInfo }
      await this.#masterClient.call(RequestCode.ACK_MESSAGE, fields)
      this.#owed.delete(String(body))
    }
    return messages.length
  }
}
