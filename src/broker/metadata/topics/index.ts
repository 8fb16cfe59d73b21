export { ownerOfGroupName, retryTopicsOfPop } from './retryNames.ts'
export {
  isLiteParent,
  LimitReachedError,
  newTopic,
  queueCount,
  TOPIC_QUEUES_MAX,
  TopicService
} from './topicService.ts'
