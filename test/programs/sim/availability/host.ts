import { runMqadmin } from '../../../../src/admin/index.ts'
import type { Broker } from '../../../../src/broker/index.ts'
import type { Platform } from '../../../../src/platform/index.ts'
import type { Machine } from '../machine.ts'
import type { Scheduler } from '../scheduler.ts'
import type { LogRecorder } from '../simLogger.ts'
import type { Availability } from './checker.ts'

/** Size of each broker's disk. It has room for some fifty of the smallest segments. */
export const DISK_BYTES = 4 * 1024 * 1024
/**
 * Retention starts at 85 % of a disk, and sends are rejected above 90 %. A real disk needs minutes
 * for that, and these a second or two. So large sends wait for a while at this fraction.
 */
export const PAUSE_FROM = 0.865
/** A new leader waits this long for consumers before it counts any as having left, ms. */
export const NEW_TERM_MS = 40_000
/** Queues of a topic in each broker group. */
export const QUEUES = 2

/** The parts of the model's or the simulation's cluster that the applications need. */
export interface Host {
  readonly scheduler: Scheduler
  readonly log: LogRecorder
  readonly availability: Availability
  readonly nameServers: readonly string[]
  /** Returns the current name of each broker group. */
  brokerNames(): string[]
  /** Returns the name of the group whose member has this address now. */
  brokerNameAt(address: string): string
  running(): Iterable<readonly [Machine, Broker]>
  /** Kills the process on the client machine of this name, and returns the platform of a new one. */
  spawn(machineName: string): Platform
  fail(error: unknown): void
}

/** Runs a command, and rejects if it fails. Each `machine` runs one at a time. */
export async function mqadmin(host: Host, line: string, machine = 'operator'): Promise<void> {
  let text = ''
  const print = (more: string): void => {
    text += more
  }
  host.log.add('STEP', 'mqadmin', line)
  const env = { NAMESRV_ADDR: host.nameServers.join(';') }
  const io = { platform: host.spawn(machine), env, stdout: print, stderr: print }
  if ((await runMqadmin(line.split(' '), io)) !== 0)
    throw new Error(`a valid command fails: mqadmin ${line}: ${text.trim()}`)
}
