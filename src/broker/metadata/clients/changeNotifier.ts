import type { Timer } from '../../../platform/index.ts'
import { RequestCode, requestOf } from '../../../protocol/index.ts'
import type { MetadataContext } from '../context.ts'
import type { ConsumerGroup } from './consumers.ts'

/**
 * Window in which changes of a group are combined into one notification, in ms. Otherwise thousands
 * of members that connect at once would each be notified of every other.
 */
const debounceMs = 50

type Needs = Pick<MetadataContext, 'platform' | 'config' | 'groups' | 'consumers'>

/**
 * Sends NOTIFY_CONSUMER_IDS_CHANGED (40) to all members of a changed group, including the new one.
 */
export class ChangeNotifier {
  readonly #broker: Needs
  readonly #changed = new Set<string>()
  #timer: Timer | null = null
  #leaderId: string | null = null

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Records the change. The notification follows within 50 ms. */
  changed(
    group: ConsumerGroup,
    reason: 'register' | 'unregister' | 'closed' | 'leaderMoved'
  ): void {
    if (!this.#broker.config.values.notifyConsumerIdsChangedEnable) return
    if (reason !== 'closed') {
      if (this.#broker.groups.find(group.name)?.notifyConsumerIdsChangedEnable === false) return
      // Each member of a broadcasting group reads all queues anyway (as in RocketMQ 5.3).
      if (group.messageModel === 'BROADCASTING') return
    }
    this.#changed.add(group.name)
    this.#timer ??= this.#broker.platform.clock.after(debounceMs, () => this.#send())
  }

  /**
   * Makes consumers detect that the leader's machine is lost. Their connection to it is half open,
   * and a consumer that waits for a pull response sends nothing on it. A notification makes it send
   * one request there. Java's client closes the connection when that times out, and pulls again.
   * The request must precede its next route poll, so it is triggered before the election. Every
   * member sends notifications: the new leader may have been down, and not know all consumers.
   *
   * The new owner of a `leaderAddress` responds with RST, which is faster. The request must be in
   * flight when the address moves. If the first data to reach the new owner are the offsets that
   * RocketMQ's client writes every 5 s, one request per queue, the RST hits a write: the client
   * then does not fail its pulls, and waits for 30 s.
   */
  onLeaderChanged(leaderId: string | null): void {
    const before = this.#leaderId
    if (leaderId === before) return
    this.#leaderId = leaderId
    const { leaderAddress, selfId } = this.#broker.config.settings
    const hasLostLeader = before !== null && before !== selfId
    if (leaderAddress === null ? !hasLostLeader : leaderId === null) return
    for (const group of this.#broker.consumers.groups()) this.changed(group, 'leaderMoved')
    // An election may take less than the debounce window.
    this.#timer?.cancel()
    this.#send()
  }

  #send(): void {
    this.#timer = null
    for (const name of this.#changed) {
      for (const member of this.#broker.consumers.find(name)?.members.values() ?? [])
        member.connection.oneway(
          requestOf(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, { consumerGroup: name })
        )
    }
    this.#changed.clear()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#changed.clear()
  }
}
