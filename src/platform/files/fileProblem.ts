import { dirname, resolve } from 'node:path'

/**
 * Describes a file system error, without a final period; returns null for other errors. `otherwise`
 * returns the alternative to this path, such as `: set another storePathRootDir`.
 */
export function fileProblem(
  error: unknown,
  otherwise: (path: string | undefined) => string
): string | null {
  if (!(error instanceof Error)) return null
  const { code, path: named } = error as NodeJS.ErrnoException
  // A file that is replaced atomically is first written under a temporary name.
  const tempPath = named?.endsWith('.tmp') ? named : null
  const path = named === undefined ? undefined : resolve(named.replace(/\.tmp$/, ''))
  const where = path === undefined ? '' : ` at ${path}`
  if ((code === 'EACCES' || code === 'EPERM') && path !== undefined)
    return `No permission for ${path}${otherwise(path)}`
  if (code === 'EROFS') return `The file system is read-only${where}${otherwise(path)}`
  if (code === 'ENOSPC' || code === 'EDQUOT') return `The disk is full${where}: free up space`
  if (code === 'ENOENT' && path !== undefined)
    return `${tempPath === null ? path : dirname(path)} does not exist`
  if (code === 'EISDIR') return `Expected a file${where}, found a directory`
  if ((code === 'ENOTDIR' || code === 'EEXIST') && path !== undefined)
    return `Expected a directory at ${path}, found something else`
  return null
}

/** Returns null for the error of a missing file, and throws any other. */
export function nullIfMissing(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
  throw error
}
