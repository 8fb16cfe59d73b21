export { RepeatingJobs } from './repeatingJobs.ts'
