import type { Logger } from '../../platform/index.ts'

/** Delay before retrying a write that failed for lack of resources. */
export const RETRY_SHORTAGE_MS = 250

const CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN']

/** Whether space, descriptors or memory are temporarily exhausted. The disk itself is healthy. */
export function isShortage(error: unknown): boolean {
  return CODES.includes((error as NodeJS.ErrnoException).code)
}

/** Ignores a shortage, for writes that can be redone later. */
export function ignoreShortage(error: unknown): void {
  if (!isShortage(error)) throw error
}

/** Logs why writing is blocked, or with null that it has resumed. */
export function reportShortage(shortage: Error | null, logger: Logger): void {
  const { code, message } = (shortage ?? {}) as NodeJS.ErrnoException
  if (shortage === null) logger.info('Writing to the log resumed')
  else if (code === 'ENOSPC' || code === 'EDQUOT')
    logger.error('LMQ1036: Disk full: writes wait for free space')
  else logger.error('LMQ1037: Cannot write to the log; retrying', { error: message })
}
