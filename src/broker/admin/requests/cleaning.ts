import { RequestCode } from '../../../protocol/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { success } from './rejections.ts'

/**
 * CLEAN_EXPIRED_CONSUMEQUEUE (306): always responds with 0, as RocketMQ does if it finds nothing.
 * Queue entries are removed together with the log that they point to, so none is ever left.
 */
const cleanExpiredQueues: Handler<MetadataContext> = {
  code: RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE,
  aboutThisMember: true,
  needsLeader: false,
  handle() {
    return success()
  }
}

/** CLEAN_UNUSED_TOPIC (316): removes queues and offsets of topics that have no settings. */
const cleanUnusedTopics: Handler<MetadataContext> = {
  code: RequestCode.CLEAN_UNUSED_TOPIC,
  aboutThisMember: true,
  needsLeader: true,
  async handle(_request, caller, broker) {
    const { term } = broker
    for (const topic of broker.store.queues.topics()) {
      if (broker.topics.find(topic) !== undefined || broker.topics.isSystem(topic)) continue
      const lost = broker.store.lossesOfTopic(topic)
      await term.executeDeletion({ type: 'deleteTopic', topic }, lost)
      broker.logger.info('Queues of an unused topic deleted', { topic, by: caller.address })
    }
    return success()
  }
}

/** DELETE_EXPIRED_COMMITLOG (329): deletes the expired part of the log now, at any hour. */
const deleteExpiredLog: Handler<MetadataContext> = {
  code: RequestCode.DELETE_EXPIRED_COMMITLOG,
  aboutThisMember: true,
  needsLeader: true,
  async handle(_request, caller, broker) {
    const deleted = await broker.store.cleanExpired()
    broker.logger.info('Deletion of the expired log requested', { deleted, by: caller.address })
    return success()
  }
}

export const storeAdminHandlers: readonly Handler<MetadataContext>[] = [
  cleanExpiredQueues,
  cleanUnusedTopics,
  deleteExpiredLog
]
