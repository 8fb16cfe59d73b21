// tier: thorough (simulates clusters)
/** A send waits for one round trip and one fsync, in simulated time, which no noisy host distorts. */
import t from 'tap'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { message, send } from '../../store/helpers.ts'
import { Fixture } from '../../tiered/onCluster.ts'
import type { SimGroup } from './group.ts'
import { runScript } from './scripted.ts'

/** Sends of each thread in one measurement. */
const SENDS = 40
const PLAN = {
  diskMs: 0.01,
  segmentBytes: 4 * 1024 * 1024,
  queueFileBytes: 60_000,
  reservedMs: null
}

/** Returns the median latency of threads that wait for each send, beside others that do not, ms. */
async function medianMs(group: SimGroup, threads: number, othersPerSecond = 0): Promise<number> {
  const { scheduler } = group
  const { store } = new Fixture(group)
  const random = new SeededRandom(threads)
  const timesMs: number[] = []
  const thread = async (): Promise<void> => {
    for (let sent = 0; sent < SENDS; sent++) {
      await scheduler.delay(random.between(0.05, 0.25))
      const beganMs = scheduler.nowMs
      await send(store, message('T', 0, 'waits'))
      timesMs.push(scheduler.nowMs - beganMs)
    }
  }
  const others = async (): Promise<void> => {
    const sends: Promise<unknown>[] = []
    while (othersPerSecond > 0 && timesMs.length < threads * SENDS) {
      await scheduler.delay((-Math.log(1 - random.next()) * 1000) / othersPerSecond)
      sends.push(send(store, message('T', 1, 'does not wait')))
    }
    await Promise.all(sends)
  }
  await Promise.all([others(), ...Array.from({ length: threads }, thread)])
  return timesMs.sort((a, b) => a - b)[timesMs.length >> 1]!
}

for (const [roundTripMs, syncMs] of [
  [1, 1],
  [0.3, 3],
  [3, 0.3],
  [3, 3]
] as const)
  t.test(`with a round trip of ${roundTripMs} ms and an fsync of ${syncMs} ms`, t =>
    runScript(t, PLAN, async group => {
      // The usual jitter triples some packets' delay, and so delays all behind them.
      group.network.packetMs = ({ latencyMs }) => latencyMs
      for (const machine of group.brokers) {
        machine.lastingSyncMs = syncMs
        for (const { ip } of group.brokers)
          group.network.link(machine.ip, ip).latencyMs = roundTripMs / 2
      }
      const isReady = (): boolean => group.running.size === 3 && group.leader() !== null
      await new Fixture(group).until('the group starts', isReady)
      await group.scheduler.delay(3_000)
      const aloneMs = await medianMs(group, 1)
      t.ok(aloneMs < 1.1 * (roundTripMs + syncMs), `one thread waits ${aloneMs.toFixed(2)} ms`)
      for (const [threads, others] of [[2], [4], [6], [16], [32], [1, 1_000]] as const) {
        const ratio = (await medianMs(group, threads, others)) / aloneMs
        const load = `${threads} threads beside ${others ?? 0} sends a second`
        t.ok(ratio <= 1.2, `${load} wait ${ratio.toFixed(2)} times as long`)
      }
    })
  )
