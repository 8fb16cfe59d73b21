import { ClientError, isRejection } from '../../client/index.ts'

export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A command failed. Prints one sentence on stderr; exit status 1. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}

/** Returns a `catch` handler that turns rejections with these codes into null. */
export function nullOn(...responseCodes: readonly number[]): (error: unknown) => null {
  return error => {
    if (responseCodes.some(code => isRejection(error, code))) return null
    throw error
  }
}

/** A `catch` handler that turns any failed request into null. Throws all but a ClientError. */
export function nullOnClientError(error: unknown): null {
  if (error instanceof ClientError) return null
  throw error
}
