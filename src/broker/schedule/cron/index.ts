export { RecurringJobs } from './recurringJobs.ts'
