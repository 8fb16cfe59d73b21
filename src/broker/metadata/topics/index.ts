export { ownerOfGroupName, retryTopicsOfPop } from './retryNames.ts'
export * from './topicService.ts'
