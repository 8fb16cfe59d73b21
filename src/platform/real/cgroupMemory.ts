/** Memory limits of Linux' control groups. bin/heap-options.sh reads the same files. */
import fs from 'node:fs'
import { join } from 'node:path'

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors in bytes, or Infinity.
 * `root` is the directory that has `proc` and `sys`.
 */
export function cgroupMemoryBytes(root = '/'): number {
  const lines = textOf(join(root, 'proc/self/cgroup')).matchAll(/^\d+:([^:]*):(.*)$/gm)
  const files = [...lines].flatMap(([, controllers = '', path = '']) => {
    // Version 2 names no controllers.
    if (controllers === '') return ancestry(path).map(folder => `${folder}/memory.max`)
    if (!controllers.split(',').includes('memory')) return []
    return ancestry(path).map(folder => `memory${folder}/memory.limit_in_bytes`)
  })
  const limits = files.map(file => Number(textOf(join(root, 'sys/fs/cgroup', file))))
  // A file without a limit has "max", and a missing one counts as 0.
  return Math.min(...limits.filter(bytes => bytes > 0))
}

/** Returns a path and all its ancestors. The root, where a container may have its cgroup, is ''. */
function ancestry(path: string): string[] {
  return path.split('/').map((_, index, names) => names.slice(0, index + 1).join('/'))
}

/** Returns '' for a file that cannot be read, as on other systems. */
function textOf(path: string): string {
  try {
    return fs.readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
