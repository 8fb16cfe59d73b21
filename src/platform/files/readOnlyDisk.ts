import type { Disk, DiskFile } from '../disk.ts'

/**
 * A disk that is never changed: writes and deletions do nothing, and a created file is empty. For
 * tools that show what a start would do. Reads see the writes of `writeDurably`, which are kept in
 * memory, because a start restores the last entries of a log with them.
 */
export function readOnlyDisk(disk: Disk): Disk {
  const nothing = async (): Promise<void> => {}
  const unwritten = {
    write: nothing,
    writeNow: () => {},
    writeDurably: nothing,
    appendDurably: nothing,
    datasync: nothing,
    truncate: nothing
  }
  return {
    async open(path, options): Promise<DiskFile> {
      if (options?.create === true && !(await disk.exists(path))) {
        const empty = async (): Promise<number> => 0
        return { path, read: empty, ...unwritten, size: empty, close: nothing }
      }
      const file = await disk.open(path)
      const writes: { bytes: Buffer; at: number }[] = []
      return {
        path,
        async read(target, offset, length, position) {
          const range = target.subarray(offset, offset + length)
          let count = await file.read(target, offset, length, position)
          for (const { bytes, at } of writes) {
            if (at > position + count || at + bytes.length <= position) continue
            const to = Math.max(at - position, 0)
            count = Math.max(count, to + bytes.copy(range, to, Math.max(position - at, 0)))
          }
          return count
        },
        ...unwritten,
        writeDurably: async (buffers, at) =>
          void writes.push({ bytes: Buffer.concat(buffers), at }),
        size: () => file.size(),
        close: () => file.close()
      }
    },
    makeDirectory: nothing,
    list: path => disk.list(path),
    exists: path => disk.exists(path),
    readFile: path => disk.readFile(path),
    writeFileAtomic: nothing,
    rename: nothing,
    remove: nothing,
    syncDirectory: nothing,
    space: path => disk.space(path),
    identity: path => disk.identity(path)
  }
}
