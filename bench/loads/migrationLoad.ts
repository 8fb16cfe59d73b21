/** One live copy of a running RocketMQ into a new group of three members, and its verification. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { Brokers } from '../brokers.ts'
import { anonymousMb, cpuSeconds } from '../harness/processes.ts'
import { until } from '../harness/system.ts'
import { pause } from './rateLimitedSends.ts'

const MIB = 1024 * 1024
const START_MS = 120_000
const POLL_MS = 250

/** A running RocketMQ. */
export interface CopySource {
  /** Value of rocketmqMaster. */
  readonly addresses: string
  readonly nameServer: string
  readonly clusterName: string
  readonly brokerName: string
  /** Process of the broker that accepts writes. */
  readonly pid: string
}

export interface Phase {
  readonly mebibytes: number
  readonly mibPerSecond: number
  /** CPU time of RocketMQ's leader, the new leader and one follower, ms per MiB. */
  readonly cpuMs: readonly number[]
  /** The new leader's highest anonymous memory in each half of the phase, MiB. */
  readonly memoryMb: readonly number[]
}

/** Observes the processes from its creation until `end`. */
class Meter {
  readonly #pids: readonly string[]
  readonly #cpu: readonly number[]
  readonly #startMs = performance.now()
  readonly #memory: number[] = []

  constructor(pids: readonly string[]) {
    this.#pids = pids
    this.#cpu = pids.map(cpuSeconds)
  }

  /** Waits for a moment, and samples the memory. */
  async tick(): Promise<void> {
    await pause(POLL_MS)
    this.#memory.push(anonymousMb(this.#pids[1]!))
  }

  get seconds(): number {
    return (performance.now() - this.#startMs) / 1000
  }

  end(bytes: number): Phase {
    const mebibytes = bytes / MIB
    const half = this.#memory.length >> 1
    return {
      mebibytes,
      mibPerSecond: mebibytes / this.seconds,
      cpuMs: this.#pids.map((pid, i) => (1000 * (cpuSeconds(pid) - this.#cpu[i]!)) / mebibytes),
      memoryMb: [this.#memory.slice(0, half), this.#memory.slice(half)].map(part =>
        Math.max(0, ...part)
      )
    }
  }
}

/** Copies for at most `seconds`. With `verifies`, then compares all messages of a complete copy. */
export async function measureCopy(
  source: CopySource,
  o: { checkout: string; seconds: number; verifies: boolean }
): Promise<{ copy: Phase; verify: Phase | null }> {
  const settings = {
    rocketmqMaster: source.addresses,
    namesrvAddr: source.nameServer,
    brokerClusterName: source.clusterName,
    brokerName: source.brokerName
  }
  // The last turn's writes and deletions must not slow this one down.
  await promisify(execFile)('sync')
  const brokers = await Brokers.start({ name: 'copy', members: 3, settings, checkout: o.checkout })
  const admin = new Admin({ nameServers: source.nameServer })
  try {
    const progress = async (address: string) => {
      const { haClientRuntimeInfo: info } = await admin.brokers.haStatus(address)
      const isCopying = source.addresses.split(';').includes(info.masterAddr ?? '')
      return { position: info.maxOffset, end: info.masterFlushOffset, isCopying }
    }
    const { leader, from, end } = await until(START_MS, async () => {
      const { leaderAddr: leader } = await admin.brokers.raftStatus(brokers.addresses[0]!)
      const { position: from, end } = await progress(leader)
      return from > 0 && end > 0 ? { leader, from, end } : null
    })
    const member = brokers.addresses.indexOf(leader)
    const pids = [source.pid, brokers.pid(member), brokers.pid((member + 1) % 3)]
    const copying = new Meter(pids)
    let position = from
    while (position < end && copying.seconds < o.seconds) {
      await copying.tick()
      const now = await until(START_MS, () => progress(leader))
      if (!now.isCopying) throw new Error('the new group has elected another leader')
      position = now.position
    }
    const copy = copying.end(position - from)
    if (!o.verifies || position < end) return { copy, verify: null }
    const verifying = new Meter(pids)
    const line = ['migrate', 'verify', '-a', '-b', leader]
    const verified = promisify(execFile)(join(o.checkout, 'bin/mqadmin'), line)
    while ((await Promise.race([verified, verifying.tick()])) === undefined);
    return { copy, verify: verifying.end(end) }
  } finally {
    await admin.close()
    await brokers.end()
  }
}
