import { spawn } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import type { Report as BenchReport } from '../../../bench/loads/window.ts'
import { IS_PRODUCTION } from '../production/environment.ts'
import { sharedNowMs } from './events.ts'
import type { Fault } from './fault.ts'
import type { Fixture } from './scenario.ts'
import { BROKERS } from './systems.ts'
import { FULL, pause } from './topics.ts'

const QUEUES = 4
const LOAD = ['--size', '128', '--connections', '4', '--inflight', '64', '--warmup', '1']
const STALL_MS = 500
const STALL_EVERY_MS = 5000

/** Everything is kept until it is judged: full load writes two gigabytes a minute here. */
const EPISODE_MINUTES = 12

/** So many minutes of `healthy`, each cluster alive for as long as its disks are sure to hold. */
export function healthyEpisodes(minutes: number): Fault[] {
  const count = Math.ceil(minutes / EPISODE_MINUTES)
  return Array.from({ length: count }, () => healthy(minutes / count))
}

/**
 * No faults: maximum send load (bench/loads/sendLoad.ts) for the specified minutes, while every 5 s
 * one node's event loop stalls for 500 ms. There must be no election and no rejected send.
 */
function healthy(minutes: number): Fault {
  return {
    name: 'healthy',
    ownOnly: true,
    calm: true,
    async run(fixture, began) {
      await fixture.makeTopic(FULL, QUEUES)
      const seconds = Math.round(minutes * 60)
      const leader = await fixture.leader()
      began(...BROKERS)
      const load = fullLoad(fixture.address(leader), seconds)
      const endMs = sharedNowMs() + seconds * 1000
      let stalls = 0
      while (sharedNowMs() < endMs) {
        await pause(STALL_EVERY_MS)
        await stall(fixture)
        stalls += 1
      }
      const { messagesPerSecond, refused, lastRejection } = await load
      if (refused !== undefined && refused > 0) {
        throw new Error(`${refused} sends of the full load were rejected: ${lastRejection}`)
      }
      return `${Math.round(messagesPerSecond)} sends of 128 bytes a second for ${seconds} s, ${stalls} stalls of ${STALL_MS} ms`
    }
  }
}

async function stall(fixture: Fixture): Promise<void> {
  const node = fixture.random.pick(BROKERS)
  await fixture.agent({ op: 'inject', node, order: { stallMs: STALL_MS } })
}

async function fullLoad(address: string, seconds: number): Promise<BenchReport> {
  const program = join(import.meta.dirname, '../../../bench/loads/sendLoad.js')
  const args = ['--address', address, '--topic', FULL, '--queues', String(QUEUES), ...LOAD]
  if (IS_PRODUCTION) args.push('--security', 'tls')
  const child = spawn(process.execPath, [program, ...args, '--seconds', String(seconds)], {
    stdio: ['ignore', 'pipe', 'inherit']
  })
  const output = await text(child.stdout)
  return JSON.parse(output.trim().split('\n').at(-1) ?? '') as BenchReport
}
