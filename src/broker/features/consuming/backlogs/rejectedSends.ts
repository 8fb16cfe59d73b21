/**
 * Rejects the sends that would add to a backlog which has used up its share of the disks. Retention
 * names those topics (store/retention/decision.ts). The sends to all others pass no check for it.
 */
import { Mutex, reasonOf } from '../../../../platform/index.ts'
import {
  isGroupTopic,
  isHoldingTopic,
  isLightQueue,
  ResponseCode
} from '../../../../protocol/index.ts'
import {
  LIGHT_QUEUES,
  MARKERS_TOPIC,
  type RejectingDebt,
  type TopicSettings
} from '../../../../store/index.ts'
import type { CoreContext } from '../../../core/context.ts'
import { backlogRemark } from '../../../core/fullDisk.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { SendFeature, SendStages } from '../../../produce/stages.ts'
import type { SendRejection } from '../../../produce/validation/index.ts'
import type { NewMessage } from '../../../produce/validation/newMessage.ts'
import { Selector } from '../../../produce/validation/propertyScan.ts'
import { recentSources } from './sources.ts'

type Needs = Pick<CoreContext, 'store' | 'logger'>

interface Rejection extends SendRejection {
  readonly debt: RejectingDebt
}

export class RejectedSends implements SendFeature {
  readonly send = {
    appliesTo: ({ topicName }: TopicSettings): boolean => this.#byTopic.has(topicName),
    /** Selects the messages of light message queues only while those are rejected. */
    selectedBy: 0,
    check: (message: NewMessage, topic: TopicSettings) => this.#check(message, topic)
  }
  /** The rejection of sends with a new deduplication key; null while they are accepted. */
  ofNewKeys: SendRejection | null = null
  readonly #broker: Needs
  readonly #stages: SendStages
  readonly #mutex = new Mutex()
  #byTopic = new Map<string, Rejection>()
  /** For each rejected topic that the broker fills itself, the topics whose messages it gets. */
  #sources = new Map<string, ReadonlySet<string>>()

  constructor(broker: Needs, stages: SendStages) {
    this.#broker = broker
    this.#stages = stages
  }

  lead(term: LeaderTerm): void {
    const update = (): void => {
      this.#update()
      void this.#mutex.run(() => this.#findSources(term))
    }
    term.onEnd(this.#broker.store.retention.onRejected(update))
    update()
  }

  #check({ rules, properties }: NewMessage, topic: TopicSettings): SendRejection | null {
    const own = this.#byTopic.get(topic.topicName)
    // A group whose jobs each enqueue a successor could otherwise never finish one.
    if (own !== undefined) return own.debt.group === rules.replacesJobOf ? null : own
    const isLight = rules.dispatches && properties.dispatch.split(',').some(isLightQueue)
    return isLight ? (this.#byTopic.get(LIGHT_QUEUES) ?? null) : null
  }

  #update(): void {
    const { store } = this.#broker
    const { rejected } = store.retention.backlogs
    const before = this.#byTopic
    const byTopic = new Map<string, Rejection>()
    for (const [name, debt] of rejected) {
      const remark = backlogRemark(debt, store.diskUsage.logCapacityBytes)
      const rejection = { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark, debt }
      if (!isFilledByBroker(name)) byTopic.set(name, rejection)
      for (const source of this.#sources.get(name) ?? [])
        if (!rejected.has(source)) byTopic.set(source, rejection)
    }
    this.#byTopic = byTopic
    this.ofNewKeys = byTopic.get(MARKERS_TOPIC) ?? null
    this.send.selectedBy = byTopic.has(LIGHT_QUEUES) ? Selector.lightQueue : 0
    if (before.size !== byTopic.size || [...byTopic.keys()].some(name => !before.has(name)))
      this.#stages.refresh()
  }

  /**
   * Retries and dead letters must be stored, or their consumers would stop. So their number is
   * limited at the topics that they come from. Those stay rejected as long as the debt is.
   */
  async #findSources(term: LeaderTerm): Promise<void> {
    const { store, logger } = this.#broker
    const sources = new Map<string, ReadonlySet<string>>()
    for (const name of [...store.retention.backlogs.rejected.keys()].filter(isFilledByBroker)) {
      const recent = await recentSources(store, name).catch((error: unknown) => {
        logger.debug('The sources of a backlog are unknown', { name, reason: reasonOf(error) })
        return []
      })
      sources.set(name, new Set([...(this.#sources.get(name) ?? []), ...recent]))
    }
    this.#sources = sources
    if (term.isActive && sources.size > 0) this.#update()
  }
}

function isFilledByBroker(topic: string): boolean {
  return isGroupTopic(topic) || isHoldingTopic(topic)
}
