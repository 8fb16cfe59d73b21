import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import type { Load, Space, Timing, ZoneDelays } from '../harness/options.ts'
import {
  Children,
  loadArgs,
  makeDirectory,
  pidArgs,
  runLoad,
  type System
} from '../harness/system.ts'
import { Zones } from '../harness/zones.ts'
import type { Report } from '../loads/window.ts'

const NODE_PROGRAM = join(dirname(fileURLToPath(import.meta.url)), 'barePipeline.js')

/** The bare pipeline of three processes (barePipeline.ts) and its load. */
export class Floor implements System {
  readonly name: string
  readonly space: Space
  readonly #children = new Children()
  readonly #zones: Zones
  #directory = ''
  #address = ''
  #pids: number[] = []

  constructor(space: Space, zones: ZoneDelays | null = null) {
    this.#zones = new Zones(zones)
    this.space = space
    this.name = `floor, ${space}`
  }

  async start(): Promise<null> {
    this.#directory = await makeDirectory('floor')
    const disk = await this.#zones.slowDisk()
    const followers = [this.#fork('follower', 'f1', disk), this.#fork('follower', 'f2', disk)]
    const followerPorts = await Promise.all(followers.map(portOf))
    const leader = this.#fork('leader', 'leader', await this.#zones.start(followerPorts))
    leader.send({ followers: followerPorts })
    this.#address = `127.0.0.1:${await portOf(leader)}`
    this.#pids = [leader, ...followers].map(({ pid }) => pid!)
    return null
  }

  /** A batch is one frame with the bytes of all its messages. */
  async measure(load: Load, timing: Timing): Promise<Report> {
    const { batch, sizeBytes } = load
    const [leader = 0, ...followers] = this.#pids
    const report = await runLoad('loads/bareLoad.js', [
      '--address',
      this.#address,
      ...loadArgs({ ...load, sizeBytes: sizeBytes * batch }, timing),
      ...pidArgs(leader, followers)
    ])
    const costs = Object.entries(report.cpuMicrosPerMessage)
    return {
      ...report,
      messagesPerSecond: report.messagesPerSecond * batch,
      cpuMicrosPerMessage: Object.fromEntries(costs.map(([name, us]) => [name, us / batch]))
    }
  }

  async stop(): Promise<void> {
    await this.#children.stop()
    await this.#zones.stop()
    if (this.#directory !== '') await rm(this.#directory, { recursive: true, force: true })
  }

  #fork(
    role: 'leader' | 'follower',
    file: string,
    variables: Record<string, string>
  ): ChildProcess {
    const child = fork(NODE_PROGRAM, [role, this.space, join(this.#directory, file)], {
      env: { ...process.env, ...variables }
    })
    this.#children.add(child)
    return child
  }
}

async function portOf(child: ChildProcess): Promise<number> {
  const ended = once(child, 'exit').then(() => {
    throw new Error('a process of the floor ended at its start')
  })
  const [reported] = (await Promise.race([once(child, 'message'), ended])) as [{ port: number }]
  return reported.port
}
