import { CommandFlag, RequestCode, ResponseCode, request } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { BROKER_PORT } from './cluster.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { TOPIC } from './plan.ts'
import { pause } from './retry.ts'
import { ARBITRARY_OFFSETS_FROM } from './workload.ts'

const GROUP = 'sim_steps'
const QUEUE_ID = 1
const CALL_MS = 3_000
const BACK_OFF_MS = 50

/**
 * A client whose offset only grows, and which commits it in every possible way: acknowledged or
 * one-way, to any member of the group, over connections that it occasionally closes. Whatever is
 * delayed in transit, the group's offset never falls below a reported value.
 */
export class Steps {
  /** By the way that they took. */
  readonly counts = new Map<string, number>()
  readonly #group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  readonly #client: RemotingClient
  #sender: Promise<void> = Promise.resolve()
  #working = true
  #tried = ARBITRARY_OFFSETS_FROM
  /** Lower bound of the group's offset. */
  #sure = 0

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.#group = group
    this.#random = random
    this.#process = process
    const { clock, network } = process.platform
    const logger = group.log.of(process.name, () => !process.alive)
    this.#client = new RemotingClient({ clock, network, logger })
  }

  start(): void {
    this.#sender = this.#walk()
    this.#sender.catch((error: unknown) =>
      this.#group.violation(`a client of offsets failed: ${String(error)}`)
    )
  }

  async finish(): Promise<void> {
    this.#working = false
    await this.#sender
  }

  /**
   * Checks that the stored offset is the last committed one, or a later one that got no response.
   */
  async settle(): Promise<void> {
    while (!(await this.#read())) await this.#pause(BACK_OFF_MS)
    await this.#client.close()
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#process, ms)
  }

  async #walk(): Promise<void> {
    const random = this.#random
    while (this.#working) {
      const way = random.next()
      if (way < 0.3) await this.#read()
      else if (way < 0.65) await this.#commit()
      else if (way < 0.97) await this.#commitOneway()
      else this.#client.disconnect(this.#address(), 'for a change')
      await this.#pause(random.between(0, 4 * this.#group.plan.pauseMs))
    }
  }

  #address(): string {
    return `${this.#random.pick(this.#group.brokers).ip}:${BROKER_PORT}`
  }

  #fields(): Record<string, string> {
    return {
      consumerGroup: GROUP,
      topic: TOPIC,
      queueId: String(QUEUE_ID),
      bname: this.#group.name
    }
  }

  #count(way: string): void {
    this.counts.set(way, (this.counts.get(way) ?? 0) + 1)
  }

  #note(text: string): void {
    this.#group.log.add('step', this.#process.name, text)
  }

  #update(offset: number): ReturnType<typeof request> {
    const fields = { ...this.#fields(), commitOffset: String(offset) }
    return request(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }

  async #commit(): Promise<void> {
    const address = this.#address()
    const offset = ++this.#tried
    const response = await this.#invoke(address, this.#update(offset))
    this.#note(`commit ${offset} at ${address}: ${response?.code ?? 'no answer'}`)
    if (response?.code !== ResponseCode.SUCCESS) return
    this.#count(this.#way('answered', address))
    this.#sure = Math.max(this.#sure, offset)
  }

  async #commitOneway(): Promise<void> {
    const address = this.#address()
    const update = this.#update(++this.#tried)
    this.#note(`commit ${this.#tried} at ${address} one-way`)
    update.flag |= CommandFlag.oneway
    this.#count(this.#way('one-way', address))
    await this.#client.oneway(address, update).catch(() => {})
  }

  #way(kind: string, address: string): string {
    const leader = this.#group.leader()
    const isDirect = leader !== null && address.startsWith(`${leader.ip}:`)
    return `offset ${kind} ${isDirect ? 'leader' : 'follower'}`
  }

  /** False if there was no response. */
  async #read(): Promise<boolean> {
    const sure = this.#sure
    const address = this.#address()
    const query = request(RequestCode.QUERY_CONSUMER_OFFSET, this.#fields())
    const response = await this.#invoke(address, query)
    if (response?.code !== ResponseCode.SUCCESS) return sure === 0 && response !== null
    const offset = Number(response.extFields?.['offset'])
    this.#note(`read ${offset} at ${address}`)
    if (this.#group.checker.lossesMs.length > 0) return true
    if (offset < sure || offset > this.#tried) {
      this.#group.violation(
        `an offset of ${offset} is stored, ${sure} was committed and ${this.#tried} the highest that was asked for`
      )
    }
    this.#sure = Math.max(this.#sure, offset)
    return true
  }

  async #invoke(
    address: string,
    command: ReturnType<typeof request>
  ): Promise<Awaited<ReturnType<RemotingClient['invoke']>> | null> {
    try {
      return await this.#client.invoke(address, command, CALL_MS)
    } catch {
      await this.#pause(BACK_OFF_MS)
      return null
    }
  }
}
