export { Cancelling } from './cancelling.ts'
export { wasCancelled } from './notes.ts'
export { RepeatingJobs } from './repeatingJobs.ts'
export { sendJob } from './sendJob.ts'
