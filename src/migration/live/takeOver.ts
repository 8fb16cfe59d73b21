import type { ClusterContext, LeaderTerm } from '../../broker/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { parseHostText, REPLACED_SUFFIX } from '../../protocol/index.ts'
import { NotLeaderError } from '../../raft/index.ts'
import { type Follower, hasTimers } from './follower.ts'
import type { MasterRelay } from './masterRelay.ts'
import type { Masters } from './masters.ts'
import type { RemoteBroker } from './remoteBroker.ts'
import { rename } from './rename.ts'
import { HalfMessages, readPopped } from './sourceQueues.ts'
import { changedSettings, noteChanged, noteTaken } from './state.ts'

type Needs = Pick<
  ClusterContext,
  'platform' | 'logger' | 'config' | 'store' | 'term' | 'client' | 'address'
>

/** Time for the master's answers to requests under way, ms. */
const ANSWERS_MS = 1_000
/** Time for the last bytes of the master's log, ms. */
const LAST_BYTES_MS = 5_000
/** Time in which a write that had begun reaches the master's log, ms. */
const SETTLED_MS = 50
/** Requests to the master at a time. */
const AT_ONCE = 64
/** Id of a master that was replaced, so that no client finds it. */
const REPLACED_ID = '99'
/** Value of `brokerPermission` with which nobody reads or writes. */
const NO_PERMISSION = '0'
/** Settings of the master that change. */
const CHANGED = [
  'brokerIP1',
  'listenPort',
  'brokerId',
  'brokerName',
  'brokerRole',
  'slaveReadEnable',
  'brokerPermission'
]

/**
 * Puts this group in the place of the RocketMQ master that it copies:
 *
 *   announced: the master registers this broker's address as its own, and the relay serves it
 *       │ clients have asked for routes again
 *   alone: the master's DLedger peers have another name, in case they are elected
 *       │
 *   held: no request is answered; the master rejects writes, and its last bytes arrive
 *       │ one entry: half messages in doubt, and the mark that the group has taken over
 *   taken
 */
export class TakeOver {
  readonly #broker: Needs
  readonly #masters: Masters
  readonly #master: RemoteBroker
  readonly #follower: Follower
  readonly #relay: MasterRelay
  readonly #term: LeaderTerm
  /** Current step, as a sentence. */
  step = 'the master is told'

  constructor(broker: Needs, o: { masters: Masters; follower: Follower; relay: MasterRelay }) {
    this.#broker = broker
    this.#masters = o.masters
    this.#master = o.masters.current
    this.#follower = o.follower
    this.#relay = o.relay
    this.#term = broker.term
  }

  /** Rejects if something fails; the master then keeps its place after `giveBack`. */
  async run(): Promise<void> {
    const { store, config, platform, logger, address } = this.#broker
    const { clock } = platform
    const master = this.#master
    const settings = await master.settings()
    const own = Object.fromEntries(CHANGED.map(key => [key, settings.get(key) ?? '']))
    const names = await this.#names()
    await store.execute(noteChanged({ master: master.address, settings: own, names }))
    // brokerPermission makes it register at once.
    const { address: brokerIP1, port } = parseHostText(address)!
    const { brokerPermission = '' } = own
    await master.configure({ brokerIP1, listenPort: String(port), brokerPermission })
    logger.info('Taking the place of a RocketMQ master: clients learn this address', {
      master: master.address
    })
    // The time that clients have when a member stops, too: they ask for routes each 30 s.
    const { shutdownGraceMs } = config.settings
    this.step = `clients move to this broker, which takes ${shutdownGraceMs / 1000} s`
    const movedMs = clock.monotonicMs() + shutdownGraceMs
    const read = master.messages.bind(master)
    const halves = new HalfMessages(read)
    const different = await this.#differentTopics()
    await pause(clock, movedMs - clock.monotonicMs())
    await this.#mustLead()
    for (const [address, name] of Object.entries(names))
      await rename(this.#broker, this.#masters.at(address), name + REPLACED_SUFFIX)
    await halves.look(await master.shared())

    this.step = 'the last messages are copied'
    const heldMs = clock.monotonicMs()
    this.#relay.hold()
    while (this.#relay.isBusy && clock.monotonicMs() - heldMs < ANSWERS_MS) await pause(clock, 1)
    await this.#mustLead()
    await master.configure({ brokerRole: 'SLAVE', slaveReadEnable: 'true' })
    const end = await this.#endOfLog()
    const copy = await this.#follower.until(end, clock.monotonicMs() + LAST_BYTES_MS)
    await this.#masterMustLead()
    const shared = await master.shared()
    const [open, popped, ends] = await Promise.all([
      halves.look(shared),
      readPopped(shared, read, clock.wallMs()),
      this.#ends(different)
    ])
    await copy.endQueues(ends.flat())
    await copy.copySettings(shared, popped)
    if (hasTimers(settings)) {
      await copy.timersRead(await master.timersReadMs())
      await copy.endDelivered()
    }
    await copy.finish(copy.inDoubt(open), noteTaken(master.address))
    logger.info('This group has taken the place of a RocketMQ master', {
      master: master.address,
      brokerName: own['brokerName'] ?? '',
      clientsWaitedMs: Math.round(clock.monotonicMs() - heldMs)
    })
  }

  /**
   * Rejects if the leadership that began has ended: the next one has given the master its settings
   * back, and would not do so again.
   */
  async #mustLead(): Promise<void> {
    const { store } = this.#broker
    // Only a leader can commit it.
    await store.execute({ type: 'commitOffsets', offsets: [] })
    if (!this.#term.isActive) throw new NotLeaderError(store.raft.leaderId)
    await this.#masterMustLead()
  }

  async #masterMustLead(): Promise<void> {
    if (this.#masters.current !== this.#master || !(await this.#masters.leads(this.#master)))
      throw new Error(
        `${this.#master.address} is no longer the leader of its DLedger group: try again`
      )
  }

  /** Returns the names of the other members of the master's DLedger group, by address. */
  async #names(): Promise<Record<string, string>> {
    const others = this.#masters.brokers.filter(broker => broker !== this.#master)
    const names = others.map(async broker => {
      const settings = await broker.settings().catch((error: unknown) => {
        // It could return later, be elected, and serve clients under the same name.
        throw new Error(`all members of the DLedger group must run: ${reasonOf(error)}`)
      })
      return [broker.address, settings.get('brokerName') ?? ''] as const
    })
    return Object.fromEntries(await Promise.all(names))
  }

  /**
   * Returns the topics whose queues end elsewhere than the master's: their messages are all gone
   * from its log, or the topic was deleted and made anew, and has no message since.
   */
  async #differentTopics(): Promise<string[]> {
    const { tables, queues } = this.#broker.store
    const topics = [...tables.topics.keys()]
    const before = topics.map(
      topic => new Map(queues.queueIds(topic).map(id => [id, queues.maxOffset(topic, id)]))
    )
    const ends = await this.#ends(topics)
    return topics.filter((topic, at) =>
      ends[at]!.some(
        ({ queueId, offset }) =>
          offset < (before[at]!.get(queueId) ?? 0) ||
          (offset > 0 && queues.maxOffset(topic, queueId) === 0)
      )
    )
  }

  async #ends(
    topics: readonly string[]
  ): Promise<Awaited<ReturnType<RemoteBroker['queueEnds']>>[]> {
    const found = []
    for (let at = 0; at < topics.length; at += AT_ONCE)
      found.push(
        ...(await Promise.all(
          topics.slice(at, at + AT_ONCE).map(topic => this.#master.queueEnds(topic))
        ))
      )
    return found
  }

  /**
   * Returns the end of the master's log when nothing is written there any more, and all of it is in
   * its queues: a queue that ends too early would be taken for that of a topic made anew.
   */
  async #endOfLog(): Promise<number> {
    const { clock } = this.#broker.platform
    const deadlineMs = clock.monotonicMs() + LAST_BYTES_MS
    for (let before = -1; ; ) {
      const { end, notQueued } = await this.#master.log()
      if (end === before && notQueued <= 0) return end
      if (clock.monotonicMs() > deadlineMs)
        throw new Error(`the master still has ${notQueued} bytes to put into its queues`)
      before = end
      await pause(clock, SETTLED_MS)
    }
  }
}

/** Gives the copied brokers their own settings back, if a take-over has changed them. */
export async function giveBack(broker: ClusterContext, masters: Masters): Promise<void> {
  const changed = changedSettings(broker.store)
  if (changed === null) return
  const restoreMaster = async (): Promise<void> => {
    const master = masters.at(changed.master)
    const { brokerRole, brokerId, ...others } = changed.settings
    // A member that is no longer the leader of its DLedger group has another role and id by now.
    const isMaster = await masters.leads(master)
    await master.configure(isMaster ? changed.settings : others)
  }
  await all([
    restoreMaster(),
    ...Object.entries(changed.names).map(([address, name]) =>
      rename(broker, masters.at(address), name)
    )
  ])
  await broker.store.execute(noteChanged(null))
  broker.logger.warn('The RocketMQ master keeps its place', { master: changed.master })
}

/**
 * Takes the replaced brokers out of the clients' sight, so that they can be stopped at leisure.
 * Routes are by topic: under another name alone, clients would find one that is elected or, in
 * RocketMQ 5, stands in for its master.
 */
export async function retire(broker: ClusterContext, masters: Masters): Promise<void> {
  const changed = changedSettings(broker.store)
  if (changed === null) return
  const { brokerIP1 = '', listenPort = '', brokerName = '' } = changed.settings
  await all([
    change(masters.at(changed.master), {
      brokerIP1,
      listenPort,
      brokerId: REPLACED_ID,
      brokerName: brokerName + REPLACED_SUFFIX,
      brokerPermission: NO_PERMISSION
    }),
    ...Object.keys(changed.names).map(address =>
      change(masters.at(address), { brokerPermission: NO_PERMISSION })
    )
  ])
  await broker.store.execute(noteChanged(null))
}

/** Changes settings that are not so yet: RocketMQ writes its file and registers anew each time. */
async function change(
  broker: RemoteBroker,
  wanted: Readonly<Record<string, string>>
): Promise<void> {
  const settings = await broker.settings()
  if (Object.entries(wanted).some(([key, value]) => settings.get(key) !== value))
    await broker.configure(wanted)
}

/**
 * Rejects when all have ended, if one has failed: a broker that is down must not hold up the
 * others.
 */
async function all(changes: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(changes))
    if (result.status === 'rejected') throw result.reason
}
