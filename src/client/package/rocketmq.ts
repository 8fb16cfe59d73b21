/**
 * Producers and consumers in the style of RocketMQ's Java client, for raw bodies and batches.
 *
 * @module ledgermq-client/rocketmq
 */
export {
  type AllocationStrategy,
  averageAllocation,
  circleAllocation,
  fixedAllocation,
  type MachineRooms,
  machineRoomAllocation,
  nearbyAllocation
} from '../assignment/allocation.ts'
export { consistentHashAllocation } from '../assignment/consistentHash.ts'
export type { AssignmentListener } from '../assignment/rebalancer.ts'
export type { PushConsumerOptions } from '../consume/consumerOptions.ts'
export type { ConsumeContext, ConsumeVerdict, MessageListener } from '../consume/listener.ts'
export { PushConsumer } from '../consume/pushConsumer.ts'
export { ClientError } from '../errors.ts'
export type { Body } from '../message/json.ts'
export type { Message } from '../message/outgoing.ts'
export type { ClientOptions } from '../options.ts'
export { splitBatch } from '../send/batch.ts'
export { Producer } from '../send/producer.ts'
export type { ProducerOptions } from '../send/producerOptions.ts'
export type { SendOptions } from '../send/producerParts.ts'
export type { RequestOptions } from '../send/requesting.ts'
export {
  type TransactionListener,
  TransactionProducer,
  type TransactionProducerOptions,
  type TransactionResult,
  type TransactionVerdict
} from '../transaction/transactionProducer.ts'
