import type { Tier } from './declarations.ts'

/** Files that take longest. They start first, then thorough ones: a late one leaves cores idle. */
const FIRST = ['launch/disks', 'launch/fastTry', 'packages/packages', 'amqp/gateway']
/** Folders whose files start servers and wait for them. The others mostly compute. */
const WAITING = [
  'access',
  'amqp',
  'broker',
  'client',
  'dashboard',
  'gateway',
  'launch',
  'migration',
  'mqtt',
  'programs',
  'proxy',
  'raft/node',
  'testing',
  'tiered'
]

/**
 * Hands test files to the shared processes. Each process stays in one folder until that is done,
 * because it pays for loading and compiling the code of every folder that it enters.
 */
export class FileQueue {
  readonly #first: string[]
  readonly #waiting = new Map<string, string[]>()
  /** The current folder of each process. */
  readonly #folders = new Map<number, string>()

  /** Each `file` is a path from the folder of the compiled tests. */
  constructor(files: readonly { file: string; tier: Tier }[]) {
    const first = new Set([
      ...FIRST.flatMap(start => files.filter(({ file }) => file.startsWith(start))),
      ...files.filter(({ tier }) => tier === 'thorough')
    ])
    this.#first = [...first].map(({ file }) => file)
    for (const { file } of files.filter(each => !first.has(each)))
      this.#waiting.set(folderOf(file), [...(this.#waiting.get(folderOf(file)) ?? []), file])
  }

  get isEmpty(): boolean {
    return this.#first.length === 0 && this.#waiting.size === 0
  }

  /** Removes and returns the next file for a process; undefined if none is left. */
  take(process: number): string | undefined {
    const file = this.#first.shift() ?? this.#takeFrom(this.#folderFor(process))
    if (file !== undefined) this.#folders.set(process, folderOf(file))
    return file
  }

  #takeFrom(folder: string): string | undefined {
    const files = this.#waiting.get(folder)
    if (files?.length === 1) this.#waiting.delete(folder)
    return files?.shift()
  }

  /** Returns the folder of the process, or else the one with the most files for each process. */
  #folderFor(process: number): string {
    const current = this.#folders.get(process)
    if (current !== undefined && this.#waiting.has(current)) return current
    const filesOf = (folder: string): number => {
      const others = [...this.#folders.values()].filter(each => each === folder).length
      return this.#waiting.get(folder)!.length / (others + 1)
    }
    const folders = [...this.#waiting.keys()].sort((a, b) => filesOf(b) - filesOf(a))
    // The first process computes, and keeps a core busy while all others wait for timers.
    const prefersWaiting = process !== 0
    return folders.find(folder => WAITING.includes(folder) === prefersWaiting) ?? folders[0] ?? ''
  }
}

function folderOf(file: string): string {
  return WAITING.find(folder => file.startsWith(`${folder}/`)) ?? file.split('/', 1)[0]!
}
