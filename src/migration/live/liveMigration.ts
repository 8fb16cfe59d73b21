import type {
  Caller,
  ClusterContext,
  CopyStatus,
  Handler,
  Migration,
  OpenMigration,
  Submit,
  TakeOverResult
} from '../../broker/index.ts'
import { LogOnce, pause, reasonOf } from '../../platform/index.ts'
import type { RemotingCommand } from '../../protocol/index.ts'
import type { Connection } from '../../remoting/index.ts'
import { Follower, NOT_CONNECTED } from './follower.ts'
import { MasterRelay } from './masterRelay.ts'
import { Masters } from './masters.ts'
import { changedSettings, isCutOver, restoreText } from './state.ts'
import { Cutover, restoreSettings, retire } from './takeOver.ts'

/** Maximum replication lag at which a cutover may begin, bytes. */
const BEHIND_BYTES_MAX = 16 * 1024 * 1024
const RETRY_MS = 1_000

/** The replication state of one leader term. */
interface LeaderState {
  readonly follower: Follower
  takeOver: Cutover | null
}

/**
 * Makes this group the slave of a running RocketMQ master or DLedger group [rocketmqMaster] until
 * it replaces that master in a cutover (docs/start/migration.md). Until then, it forwards clients'
 * requests to the master.
 */
class LiveMigration implements Migration {
  readonly #broker: ClusterContext
  readonly #submit: Submit
  readonly #masters: Masters
  /** The leader's replication state; null if this node is not the leader. */
  #leaderState: LeaderState | null = null
  /** Opened for the first client. */
  #relay: MasterRelay | null = null
  /** The reason why the last cutover failed. */
  #failure: string | null = null

  constructor(broker: ClusterContext, submit: Submit) {
    this.#broker = broker
    this.#submit = submit
    this.#masters = new Masters(broker)
  }

  get master(): string {
    return this.#masters.current.address
  }

  get isCopying(): boolean {
    return !isCutOver(this.#broker.store)
  }

  lead(): void {
    this.stop()
    const masters = this.#masters
    if (!this.isCopying) {
      void this.#retryWhileLeader(() => retire(this.#broker, masters))
      return
    }
    this.#leaderState = { follower: new Follower(this.#broker, masters), takeOver: null }
    // A cutover is aborted when the leadership ends.
    void this.#retryWhileLeader(() => restoreSettings(this.#broker, masters))
  }

  stop(): void {
    void this.#leaderState?.follower.stop()
    this.#relay?.resume()
    this.#leaderState = null
  }

  close(): void {
    this.stop()
    this.#relay?.end()
    this.#relay = null
  }

  /**
   * Forwards a client's request to the master. Every member does this, because clients keep using a
   * former leader for some time after a leader change.
   */
  forward(handler: Handler, request: RemotingCommand, caller: Caller): null {
    return this.#openRelay().take(handler, request, caller)
  }

  #openRelay(): MasterRelay {
    if (this.#relay !== null) return this.#relay
    this.#relay = new MasterRelay(this.#broker, this.#masters, this.#submit)
    // On a leader, replication already locates the master.
    if (this.#leaderState === null) void this.#masters.find().catch(() => {})
    return this.#relay
  }

  closed(client: Connection): void {
    this.#relay?.closed(client)
  }

  get problem(): string | null {
    const reason = this.#leaderState?.follower.problem ?? null
    if (reason === null) return null
    const restore = reason === NOT_CONNECTED ? '' : restoreText(this.#broker.store)
    return `${this.master} is not copied: ${reason}${restore}`
  }

  async status(): Promise<CopyStatus | null> {
    const follower = this.#leaderState?.follower
    if (follower === undefined) return null
    const { end } = await this.#masters.current.log().catch(() => ({ end: 0 }))
    return {
      master: this.master,
      position: follower.position,
      end,
      lastReceivedMs: follower.receivedMs
    }
  }

  async takeOver(): Promise<TakeOverResult> {
    const { master } = this
    if (!this.isCopying) return { refusal: null, text: `This group has replaced ${master}.` }
    const work = this.#leaderState
    if (work === null) return { refusal: 'notLeader', text: 'this broker does not lead its group' }
    if (work.takeOver !== null) return { refusal: 'running', text: work.takeOver.step }
    if (this.#failure !== null) {
      const text = `${master} remains the master: ${this.#failure}${restoreText(this.#broker.store)}`
      this.#failure = null
      return { refusal: 'failed', text }
    }
    if (this.problem !== null) {
      const isTransient = work.follower.problem === NOT_CONNECTED
      return { refusal: isTransient ? 'notReady' : 'failed', text: this.problem }
    }
    if (changedSettings(this.#broker.store) !== null)
      return { refusal: 'notReady', text: `the original settings of ${master} are being restored` }
    const behindBytes = (await this.#masters.current.log()).end - work.follower.position
    if (behindBytes > BEHIND_BYTES_MAX)
      return { refusal: 'notReady', text: `the copy of ${master} is ${behindBytes} bytes behind` }
    if (this.#leaderState !== work || work.takeOver !== null) return this.takeOver()
    const { follower } = work
    const relay = this.#openRelay()
    const takeOver = new Cutover(this.#broker, { masters: this.#masters, follower, relay })
    work.takeOver = takeOver
    void this.#run(takeOver)
    return { refusal: 'running', text: takeOver.step }
  }

  async #run(takeOver: Cutover): Promise<void> {
    try {
      await takeOver.run()
    } catch (error) {
      // The last entry may have been applied despite the error.
      await this.#retryWhileLeader(async () => {
        await this.#broker.store.execute({ type: 'commitOffsets', offsets: [] })
      })
      // After a leader change, the command starts over.
      if (this.#leaderState?.takeOver !== takeOver) return
      this.#failure = reasonOf(error)
      this.lead()
    }
  }

  /** Retries an action that must not be left half done, for as long as this node is the leader. */
  async #retryWhileLeader(act: () => Promise<void>): Promise<void> {
    const { platform, store, logger } = this.#broker
    const failure = new LogOnce()
    while (store.ready) {
      try {
        await act()
        return
      } catch (error) {
        const reason = reasonOf(error)
        if (failure.hasChanged(reason))
          logger.warn('LMQ8002: Could not change the settings of the RocketMQ master; retrying', {
            reason
          })
      }
      await pause(platform.clock, RETRY_MS)
    }
  }
}

export const openMigration: OpenMigration = (broker, submit) => new LiveMigration(broker, submit)
