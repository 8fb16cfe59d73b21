/** The clients, for the other modules. Applications get only the names in `package`. */
export { compareText } from '../protocol/index.ts'
export { MessageAdmin } from './admin/adminMessages.ts'
export { NameServerAdmin } from './admin/adminNameServer.ts'
export { TopicAdmin } from './admin/adminTopics.ts'
export { attributeChangesOf, planGroupChange, planTopicChange } from './admin/changes.ts'
export { absenceText, groupsIn, isMissing, type Membership } from './admin/membership.ts'
export { allocateQueues } from './assignment/allocation.ts'
export { compareQueues, describeQueue, queueKey } from './cluster/queue.ts'
export {
  anyAddress,
  leaderAddress,
  orderedGroups,
  publishQueues,
  subscribeGroups,
  subscribeQueues
} from './cluster/route.ts'
export { isRejection } from './errors.ts'
export { parseNameServers } from './options.ts'
export * from './package/bundle.ts'
