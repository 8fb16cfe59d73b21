import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'

/** Mounts a new ext4 file system on each directory. Returns what removes them. Needs root. */
export function mountSmallDisks(directories: readonly string[], mib: number): () => void {
  const run = (command: string, ...args: string[]): string =>
    execFileSync(command, args).toString().trim()
  for (const directory of directories) {
    const image = `${directory}.image`
    mkdirSync(directory, { recursive: true })
    run('fallocate', '-l', `${mib}MiB`, image)
    run('mkfs.ext4', '-q', '-m', '0', '-E', 'nodiscard,lazy_itable_init=0', image)
    // Without direct I/O, the image's own page cache would hide the disk.
    const device = run('losetup', '--find', '--show', '--direct-io=on', image)
    run('mount', device, directory)
    // The device is freed when it is unmounted.
    run('losetup', '--detach', device)
    rmSync(image)
  }
  return () => {
    for (const directory of directories) run('umount', directory)
  }
}
