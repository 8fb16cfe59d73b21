export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A command failed. Prints one sentence on stderr; exit status 1. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}
