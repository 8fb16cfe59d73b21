import { execFile, spawn } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { ZoneDelays } from './options.ts'
import { Children, makeDirectory } from './system.ts'

const exec = promisify(execFile)
const root = fileURLToPath(new URL('../../..', import.meta.url))
const PROGRAM = 'delayLink'
const LIBRARY = 'zones.so'
const LIBRARY_SOURCES = ['test/helpers/slowSync.c', 'bench/harness/redirect.c']

/**
 * Puts the members of one system into availability zones with cloud disks. The connections between
 * them pass a relay that delays each way, and each sync takes longer. Needs a C compiler.
 */
export class Zones {
  readonly #delays: ZoneDelays | null
  readonly #children = new Children()
  #directory = ''

  /** Does nothing if `delays` is null. */
  constructor(delays: ZoneDelays | null) {
    this.#delays = delays
  }

  /** Returns the variables that only make a process's syncs slower. */
  async slowDisk(): Promise<Record<string, string>> {
    if (this.#delays === null) return {}
    if (this.#directory === '') {
      this.#directory = await makeDirectory('zones')
      await compile(join(this.#directory, PROGRAM), ['bench/scenarios/delayLink.c'])
      await compile(join(this.#directory, LIBRARY), [
        '-shared',
        '-fPIC',
        ...LIBRARY_SOURCES,
        '-ldl'
      ])
    }
    const SLOW_SYNC_MS = String(this.#delays.fsyncMs)
    return { LD_PRELOAD: join(this.#directory, LIBRARY), SLOW_SYNC_MS }
  }

  /**
   * Starts the relay to these replication ports of 127.0.0.1, and returns the variables with which
   * the members must start. Processes without them, such as clients, meet no delay.
   */
  async start(ports: readonly number[]): Promise<Record<string, string>> {
    if (this.#delays === null) return {}
    const disk = await this.slowDisk()
    const args = ['--tcp', ...ports, this.#delays.roundTripMs / 2].map(String)
    const relay = spawn(join(this.#directory, PROGRAM), args, {
      stdio: ['ignore', 'pipe', 'inherit']
    })
    this.#children.add(relay)
    for await (const line of createInterface(relay.stdout))
      return { ...disk, REDIRECTED_PORTS: line }
    throw new Error('the relay between the zones ended at its start')
  }

  async stop(): Promise<void> {
    await this.#children.stop()
    if (this.#directory !== '') await rm(this.#directory, { recursive: true, force: true })
  }
}

async function compile(output: string, args: readonly string[]): Promise<void> {
  await exec('cc', ['-O2', '-pthread', '-o', output, ...args], { cwd: root }).catch(error => {
    throw error.code === 'ENOENT' ? new Error('--zones needs a C compiler: install cc.') : error
  })
}
