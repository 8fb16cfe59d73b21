export { RecurringJobs } from './repeatingJobs.ts'
