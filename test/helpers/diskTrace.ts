import { readFileSync, writeFileSync } from 'node:fs'
import type { Test } from 'tap'
import type { Disk, DiskFile } from '../../src/platform/index.ts'
import type { MemoryDisk } from './memoryDisk.ts'

/** Resolves when the disk has no more work, without moving any clock. */
export async function idle(disk: MemoryDisk): Promise<void> {
  for (let quietTurns = 0; quietTurns < 2; ) {
    const { operations } = disk
    await new Promise(resolve => setImmediate(resolve))
    quietTurns = disk.operations === operations ? quietTurns + 1 : 0
  }
}

/**
 * Records the operations that change a disk, in the order in which they begin. A crash test finds
 * a missing sync only if the power fails at one particular operation; a trace always shows it.
 */
export class DiskTrace {
  readonly lines: string[] = []
  readonly openFiles = new Set<DiskFile>()
  readBytes = 0
  readonly #root: string

  /** Paths are recorded relative to `root`. */
  constructor(root: string) {
    this.#root = root
  }

  /** Begins a section of the trace. */
  step(title: string): void {
    this.lines.push(title)
  }

  note(line: string): void {
    this.lines.push(`  ${line}`)
  }

  wrap(disk: Disk): Disk {
    const traced = bound(disk)
    traced.open = async (path, options) => this.#file(await disk.open(path, options))
    traced.rename = (from, to) => {
      this.note(`rename ${this.#name(from)} to ${this.#name(to)}`)
      return disk.rename(from, to)
    }
    traced.writeFileAtomic = (path, data) => {
      this.note(`writeFileAtomic ${this.#name(path)}`)
      return disk.writeFileAtomic(path, data)
    }
    for (const operation of ['remove', 'syncDirectory'] as const)
      traced[operation] = path => {
        this.note(`${operation} ${this.#name(path)}`)
        return disk[operation](path)
      }
    return traced
  }

  /** Compares the trace with a file of the repository. `REWRITE=1` writes that file instead. */
  check(t: Test, path: string): void {
    const text = `${this.lines.join('\n')}\n`
    if (process.env['REWRITE'] === '1') writeFileSync(path, text)
    t.equal(text, readFileSync(path, 'utf8'), `the operations are those in ${path}`)
    t.equal(this.openFiles.size, 0, 'every file is closed')
  }

  #file(file: DiskFile): DiskFile {
    const traced = bound(file)
    const name = this.#name(file.path)
    for (const operation of ['write', 'writeDurably', 'appendDurably'] as const)
      traced[operation] = (buffers, at) => {
        const bytes = Buffer.concat(buffers)
        const zeros = bytes.equals(Buffer.alloc(bytes.length)) ? ' zeros' : ''
        this.note(`${operation} ${name} ${at}+${bytes.length}${zeros}`)
        return file[operation](buffers, at)
      }
    traced.writeNow = (bytes, at) => {
      this.note(`writeNow ${name}`)
      file.writeNow(bytes, at)
    }
    traced.datasync = () => {
      this.note(`datasync ${name}`)
      return file.datasync()
    }
    traced.truncate = length => {
      this.note(`truncate ${name} to ${length}`)
      return file.truncate(length)
    }
    traced.read = (target, offset, length, at) => {
      this.readBytes += length
      return file.read(target, offset, length, at)
    }
    traced.close = () => {
      this.openFiles.delete(file)
      return file.close()
    }
    this.openFiles.add(file)
    return traced
  }

  #name(path: string): string {
    return path === this.#root ? '.' : path.replace(`${this.#root}/`, '').replace(/\b0+(?=\d)/, '')
  }
}

/** Returns a plain copy of an instance, whose methods can be replaced. */
function bound<T extends object>(target: T): T {
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(target)).map(name => [
    name,
    (target as Record<string, () => unknown>)[name]!.bind(target)
  ])
  return { ...target, ...Object.fromEntries(methods) }
}
