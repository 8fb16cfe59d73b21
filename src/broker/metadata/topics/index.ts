export * from './topicService.ts'
