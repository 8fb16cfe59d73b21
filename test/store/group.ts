/** A group of three real stores, which talk over sockets. */
import { join } from 'node:path'
import type { Test } from 'tap'
import { createRealPlatform, type Logger } from '../../src/platform/index.ts'
import {
  type Command,
  openStore,
  type StoreOptions,
  type WritableStore
} from '../../src/store/index.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { steady } from '../helpers/pausingClock.ts'
import { TIMINGS } from '../raft/node/cluster.ts'
import { message, raftOptions, send } from './helpers.ts'

const DEADLINE_MS = 120_000
const SEGMENT_BYTES = 64 * 1024
export const QUEUES = 3

/** Asks every few ms until it is so. */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>
): Promise<void> {
  const deadline = performance.now() + DEADLINE_MS
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`waited in vain: ${what}`)
    await new Promise(resolve => setTimeout(resolve, 10))
  }
}

export class Member {
  readonly id: string
  readonly lines: string[] = []
  store!: WritableStore
  running = false
  readonly directory: string
  readonly #options: () => StoreOptions

  constructor(id: string, directory: string, options: (logger: Logger) => StoreOptions) {
    this.id = id
    this.directory = directory
    const line = (text: string): void => {
      this.lines.push(text)
      if (process.env['SNAP_TRACE'] !== undefined) console.error(this.id, text)
    }
    const logger = { debug: line, info: line, warn: line, error: line }
    this.#options = () => options(logger)
  }

  async start(): Promise<void> {
    this.store = await openStore(this.#options())
    this.running = true
    await this.store.start()
  }

  async stop(): Promise<void> {
    this.running = false
    await this.store.stop({ transfer: false, graceMs: 0 })
  }

  said(part: string): boolean {
    return this.lines.some(line => line.includes(part))
  }
}

export class Group {
  readonly members: Member[]
  sent = 0

  constructor(members: Member[]) {
    this.members = members
  }

  static async of(t: Test, more: Partial<StoreOptions> = {}): Promise<Group> {
    const ports = await freePorts(3)
    const peers = ports.map((port, at) => ({ id: `n${at}`, host: '127.0.0.1', port }))
    let group: Group | null = null
    t.teardown(() => group?.stop())
    const root = t.testdir()
    const platform = steady(createRealPlatform())
    const members = peers.map(
      ({ id }) =>
        new Member(id, join(root, id), logger => ({
          platform,
          logger,
          directory: join(root, id),
          raft: {
            ...raftOptions(0),
            selfId: id,
            peers,
            segmentBytes: SEGMENT_BYTES,
            tailCacheBytes: 4 * SEGMENT_BYTES,
            timings: TIMINGS
          },
          consumeQueueFileBytes: 2000,
          checkpointIntervalMs: 50,
          // Everything is old enough to be deleted on request.
          fileReservedMs: -3_600_000,
          cleanFileForcibly: true,
          deleteWhenHours: [],
          diskForcePercent: 100,
          diskFullPercent: 100,
          diskMaxUsedPercent: 100,
          ...more
        }))
    )
    group = new Group(members)
    await Promise.all(members.map(member => member.start()))
    return group
  }

  async leader(): Promise<Member> {
    const find = (): Member | undefined => this.members.find(m => m.running && m.store.ready)
    await until('a leader', () => find() !== undefined)
    return find()!
  }

  async send(count: number): Promise<void> {
    const { store } = await this.leader()
    const sends: Promise<unknown>[] = []
    for (let i = 0; i < count; i++) {
      const name = `m${this.sent++}`
      const properties = { UNIQ_KEY: `u-${name}`, KEYS: `k-${name} all`, TAGS: 'a' }
      sends.push(send(store, message('T', this.sent % QUEUES, name.padEnd(1000, '.'), properties)))
    }
    await Promise.all(sends)
  }

  async execute(...commands: Command[]): Promise<void> {
    const { store } = await this.leader()
    for (const command of commands) await store.execute(command)
  }

  /** All segments but the last ones go, on all that run. */
  async trim(): Promise<void> {
    const { store } = await this.leader()
    const running = this.members.filter(m => m.running)
    await until('all that run have all', () => isLevel(running))
    // The log is kept for a while for those that just left.
    await until('who is away is known to be', () => {
      const { peers } = store.raft.status()
      return (
        running.every(m => m.store === store || peers.find(p => p.id === m.id)!.active) &&
        peers.filter(p => p.active).length === running.length - 1
      )
    })
    while (await store.cleanExpired()) {
      const { position } = store.tables.trim
      await until('the logs are trimmed', () =>
        running.every(m => m.store.runtime().logStartPosition >= position)
      )
    }
  }

  async level(): Promise<void> {
    await until('all have applied all', () => isLevel(this.members))
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.filter(m => m.running).map(m => m.stop()))
  }
}

export function isLevel(members: readonly Member[]): boolean {
  const [first, ...others] = members.map(m => m.store.raft.status())
  return (
    first!.lastIndex === first!.appliedIndex &&
    others.every(s => s.appliedIndex === first!.appliedIndex && s.role !== 'stopped')
  )
}
