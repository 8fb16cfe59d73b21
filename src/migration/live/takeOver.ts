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
import { changedSettings, recordChanged, recordCutover } from './state.ts'

type Dependencies = Pick<
  ClusterContext,
  'platform' | 'logger' | 'config' | 'store' | 'term' | 'client' | 'address'
>

/** Timeout for the master's responses to requests in flight, ms. */
const RESPONSES_MS = 1_000
/** Timeout for the last bytes of the master's log, ms. */
const LAST_BYTES_MS = 5_000
/** Time within which a write in progress reaches the master's log, ms. */
const WRITE_QUIESCE_MS = 50
/** Maximum number of concurrent requests to the master. */
const CONCURRENCY = 64
/** Id of a master that was replaced, so that no client finds it. */
const REPLACED_ID = '99'
/** Value of `brokerPermission` that denies reads and writes. */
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
 * The cutover, in which this group replaces the RocketMQ master that it replicates:
 *
 *   announced: the master registers this broker's address as its own; the relay forwards to it
 *       │ clients have refreshed their routes
 *   fenced: the master's DLedger peers have another name, in case they are elected
 *       │
 *   held: requests are queued; the master rejects writes, and its last bytes arrive
 *       │ one entry: unresolved half messages, and the marker that the cutover is complete
 *   taken
 */
export class Cutover {
  readonly #broker: Dependencies
  readonly #masters: Masters
  readonly #master: RemoteBroker
  readonly #follower: Follower
  readonly #relay: MasterRelay
  readonly #term: LeaderTerm
  /** Current step, as a sentence. */
  step = 'the master is being reconfigured'

  constructor(
    broker: Dependencies,
    o: { masters: Masters; follower: Follower; relay: MasterRelay }
  ) {
    this.#broker = broker
    this.#masters = o.masters
    this.#master = o.masters.current
    this.#follower = o.follower
    this.#relay = o.relay
    this.#term = broker.term
  }

  /** Rejects on any failure. `restoreSettings` then returns the master to service. */
  async run(): Promise<void> {
    const { store, config, platform, logger, address } = this.#broker
    const { clock } = platform
    const master = this.#master
    const settings = await master.settings()
    const own = Object.fromEntries(CHANGED.map(key => [key, settings.get(key) ?? '']))
    const names = await this.#names()
    await store.execute(recordChanged({ master: master.address, settings: own, names }))
    // Setting brokerPermission makes it register immediately.
    const { address: brokerIP1, port } = parseHostText(address)!
    const { brokerPermission = '' } = own
    await master.configure({ brokerIP1, listenPort: String(port), brokerPermission })
    logger.info('Replacing a RocketMQ master: announcing this address to clients', {
      master: master.address
    })
    // Clients get the same time as when a member stops: they refresh their routes every 30 s.
    const { shutdownGraceMs } = config.settings
    this.step = `clients move to this broker, which takes ${shutdownGraceMs / 1000} s`
    const movedMs = clock.monotonicMs() + shutdownGraceMs
    const read = master.messages.bind(master)
    const halves = new HalfMessages(read)
    const different = await this.#differentTopics()
    await pause(clock, movedMs - clock.monotonicMs())
    await this.#assertLeader()
    for (const [address, name] of Object.entries(names))
      await rename(this.#broker, this.#masters.at(address), name + REPLACED_SUFFIX)
    await halves.poll(await master.shared())

    this.step = 'the last messages are copied'
    const heldMs = clock.monotonicMs()
    this.#relay.hold()
    while (this.#relay.isBusy && clock.monotonicMs() - heldMs < RESPONSES_MS) await pause(clock, 1)
    await this.#assertLeader()
    await master.configure({ brokerRole: 'SLAVE', slaveReadEnable: 'true' })
    const end = await this.#endOfLog()
    const copy = await this.#follower.awaitCopiedTo(end, clock.monotonicMs() + LAST_BYTES_MS)
    await this.#assertMasterIsLeader()
    const shared = await master.shared()
    const [open, popped, ends] = await Promise.all([
      halves.poll(shared),
      readPopped(shared, read, clock.wallMs()),
      this.#ends(different)
    ])
    await copy.alignQueueEnds(ends.flat())
    await copy.copySettings(shared, popped)
    if (hasTimers(settings)) {
      await copy.timersRead(await master.timersReadMs())
      await copy.endDelivered()
    }
    await copy.finish(copy.unresolved(open), recordCutover(master.address))
    logger.info('This group has replaced a RocketMQ master', {
      master: master.address,
      brokerName: own['brokerName'] ?? '',
      clientsWaitedMs: Math.round(clock.monotonicMs() - heldMs)
    })
  }

  /**
   * Rejects if the leadership that began the cutover has ended: the next leader has restored the
   * master's settings, and would not do so again.
   */
  async #assertLeader(): Promise<void> {
    const { store } = this.#broker
    // Only a leader can commit it.
    await store.execute({ type: 'commitOffsets', offsets: [] })
    if (!this.#term.isActive) throw new NotLeaderError(store.raft.leaderId)
    await this.#assertMasterIsLeader()
  }

  async #assertMasterIsLeader(): Promise<void> {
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
        throw new Error(`all members of the DLedger group must be running: ${reasonOf(error)}`)
      })
      return [broker.address, settings.get('brokerName') ?? ''] as const
    })
    return Object.fromEntries(await Promise.all(names))
  }

  /**
   * Returns the topics whose queues end at other offsets than the master's: their messages have all
   * expired from its log, or the topic was recreated and has received no message since.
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
    for (let at = 0; at < topics.length; at += CONCURRENCY)
      found.push(
        ...(await Promise.all(
          topics.slice(at, at + CONCURRENCY).map(topic => this.#master.queueEnds(topic))
        ))
      )
    return found
  }

  /**
   * Returns the end of the master's log once writes have stopped and all of it is dispatched. A
   * queue that ends too early would be mistaken for that of a recreated topic.
   */
  async #endOfLog(): Promise<number> {
    const { clock } = this.#broker.platform
    const deadlineMs = clock.monotonicMs() + LAST_BYTES_MS
    for (let before = -1; ; ) {
      const { end, notQueued } = await this.#master.log()
      if (end === before && notQueued <= 0) return end
      if (clock.monotonicMs() > deadlineMs)
        throw new Error(`the master still has ${notQueued} bytes to dispatch to its queues`)
      before = end
      await pause(clock, WRITE_QUIESCE_MS)
    }
  }
}

/** Restores the original settings of the replicated brokers, if a cutover has changed them. */
export async function restoreSettings(broker: ClusterContext, masters: Masters): Promise<void> {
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
  await broker.store.execute(recordChanged(null))
  broker.logger.warn('LMQ8004: Cutover aborted; the RocketMQ master stays in service', {
    master: changed.master
  })
}

/**
 * Hides the replaced brokers from clients, so that they can be stopped at any time. Routes are by
 * topic: with only a new name, clients would still find a broker that is elected or, in RocketMQ 5,
 * acts as master.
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
  await broker.store.execute(recordChanged(null))
}

/** Changes settings only if they differ: RocketMQ rewrites its file and re-registers each time. */
async function change(
  broker: RemoteBroker,
  desired: Readonly<Record<string, string>>
): Promise<void> {
  const settings = await broker.settings()
  if (Object.entries(desired).some(([key, value]) => settings.get(key) !== value))
    await broker.configure(desired)
}

/**
 * Waits for all changes, then rejects if one has failed. A broker that is down must not block the
 * others.
 */
async function all(changes: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(changes))
    if (result.status === 'rejected') throw result.reason
}
