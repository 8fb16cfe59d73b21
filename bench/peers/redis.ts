import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { Children, freePorts, makeDirectory, until } from '../harness/system.ts'
import { mavenCache } from './rocketmq.ts'

const exec = promisify(execFile)
const BULLMQ_VERSION = '6.2.0'
const IOREDIS_VERSION = '6.0.0'
const START_TIMEOUT_MS = 30_000

/** Installs BullMQ into the user's cache, unless it is there. */
export async function installBullMq(): Promise<{ directory: string; version: string }> {
  const directory = mavenCache(BULLMQ_VERSION, 'bullmq')
  if (!existsSync(join(directory, 'package-lock.json'))) {
    await mkdir(directory, { recursive: true })
    const dependencies = { bullmq: BULLMQ_VERSION, ioredis: IOREDIS_VERSION }
    await writeFile(join(directory, 'package.json'), JSON.stringify({ dependencies }))
    await exec('npm', ['install', '--no-audit', '--no-fund'], { cwd: directory })
  }
  return { directory, version: BULLMQ_VERSION }
}

/** One Redis that syncs its append-only file before it responds. */
export class Redis {
  port = 0
  pid = ''
  version = ''
  readonly #children = new Children()
  #directory = ''

  async start(): Promise<void> {
    const server = process.env['REDIS_SERVER'] ?? 'redis-server'
    const { stdout } = await exec(server, ['--version']).catch((cause: unknown) => {
      throw new Error(`${server} cannot be run: install it, or set REDIS_SERVER`, { cause })
    })
    this.version = /v=(\S+)/.exec(stdout)?.[1] ?? ''
    this.#directory = await makeDirectory('redis')
    this.port = await freePorts(1)
    const settings = {
      bind: '127.0.0.1',
      port: String(this.port),
      dir: this.#directory,
      appendonly: 'yes',
      appendfsync: 'always',
      // Snapshots and rewrites would run in the other side's rounds too.
      save: '',
      'auto-aof-rewrite-percentage': '0'
    }
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
    const log = join(this.#directory, 'log')
    this.pid = String(this.#children.spawn(server, args, log).pid)
    await until(START_TIMEOUT_MS, async () => /Ready to accept/.exec(await readFile(log, 'utf8')))
  }

  async stop(): Promise<void> {
    await this.#children.stop()
    if (this.#directory !== '') await rm(this.#directory, { recursive: true, force: true })
  }
}
