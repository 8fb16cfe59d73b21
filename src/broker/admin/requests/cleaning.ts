import { CLUSTER } from '../../../store/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { success } from './rejections.ts'

export const storeAdminHandlers: Handlers<MetadataContext> = {
  /**
   * Always responds with 0, as RocketMQ does if it finds nothing.
   * Queue entries are removed together with the log that they point to, so none is ever left.
   */
  CLEAN_EXPIRED_CONSUMEQUEUE() {
    return success()
  },

  /** Removes queues and offsets of topics that have no settings. */
  async CLEAN_UNUSED_TOPIC(_request, caller, broker) {
    const { term } = broker
    for (const topic of broker.store.queues.topics()) {
      if (broker.topics.find(topic) !== undefined || broker.topics.isSystem(topic)) continue
      const lost = broker.store.lossesOfTopic(topic)
      await term.executeDeletion({ type: 'deleteTopic', topic }, CLUSTER, lost)
      broker.logger.info('Queues of an unused topic deleted', { topic, by: caller.address })
    }
    return success()
  },

  /** Deletes the expired part of the log now, at any hour. */
  async DELETE_EXPIRED_COMMITLOG(_request, caller, broker) {
    const deleted = await broker.store.cleanExpired()
    broker.logger.info('Deletion of the expired log requested', { deleted, by: caller.address })
    return success()
  }
}
