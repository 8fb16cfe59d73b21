import type { LogCodes } from './logCode.ts'

/** Codes of the audit trail and of secrets. */
export const securityCodes: LogCodes = {
  LMQ3580: {
    level: 'warn',
    summary:
      'The account that wrote a recurring job is deleted or disabled, or may no longer publish to its topic. Its ticks are skipped.',
    remedy:
      'Remove the job with `mqadmin removeRepeatingJob`, write it again with another account, or restore the permission.'
  }
}
