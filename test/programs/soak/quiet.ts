/**
 * The quiet run: three members in this process get a message every five minutes, and trim nothing.
 * They exchange heartbeats for two seconds after each, and skip the rest of the hour in one jump.
 */
import { LiveConfig, openBroker } from '../../../src/broker/index.ts'
import { createRealPlatform, silentLogger as logger, pause } from '../../../src/platform/index.ts'
import { RequestCode, ResponseCode, request } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { MemoryDisk } from '../../../src/testing/memoryDisk.ts'
import { MemoryState } from '../../../src/testing/memoryState.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { ownUsage } from './probe.ts'
import type { Sample } from './samples.ts'
import { SERIES, SETTINGS, stop } from './year.ts'

const TICK_MS = 50
const HEARTBEATS_MS = 2_000
const HOUR_MS = 3_600_000
const SENDS_PER_HOUR = 12
const ATTEMPTS = 30
const SEND_FIELDS = { a: 'p', b: 'T', c: 'TBW102', d: '4', e: '0', f: '0', g: '0', h: '0', i: '' }

export async function runQuiet(days: number, add: (sample: Sample) => void): Promise<void> {
  const clock = new FakeClock()
  const ports = await freePorts(3)
  const tick = (): void => {
    ticking = setImmediate(tick)
    clock.stall(TICK_MS)
  }
  let ticking = setImmediate(tick)
  const members = await Promise.all(
    ports.map(async (_, id) => {
      const platform = { ...createRealPlatform(), clock, disk: new MemoryDisk(clock) }
      const entries = Object.entries({
        ...SETTINGS,
        mappedFileSizeCommitLog: '8388608',
        tailCacheBytes: '67108864',
        enableDLegerCommitLog: 'true',
        dLegerGroup: 'quiet',
        dLegerPeers: ports.map((port, peer) => `n${peer}-127.0.0.1:${port}`).join(';'),
        dLegerSelfId: `n${id}`
      })
      const adapters = { openState: async () => new MemoryState() }
      const member = await openBroker(new LiveConfig(entries, {}, platform), platform, logger, {
        adapters
      })
      await member.start()
      return member
    })
  )
  const client = new RemotingClient({ clock, network: createRealPlatform().network, logger })
  const send = async (): Promise<void> => {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      await pause(clock, HEARTBEATS_MS)
      const { address } = members.find(({ term }) => term.isActive) ?? members[0]!
      const command = request(RequestCode.SEND_MESSAGE_V2, SEND_FIELDS, Buffer.alloc(100))
      const reply = await client.invoke(address, command, 5_000).catch(() => null)
      if (reply?.code === ResponseCode.SUCCESS) return
    }
    throw new Error('the group accepts no message')
  }
  for (let hour = 1; hour <= 24 * days; hour++) {
    for (let sent = 0; sent < SENDS_PER_HOUR; sent++) await send()
    await pause(clock, HEARTBEATS_MS)
    clock.stall(hour * HOUR_MS - clock.monotonicMs())
    if (hour % 24 !== 0) continue
    const { heap, buffers } = ownUsage()
    add({ at: hour / 24, values: { heap: { [SERIES]: heap }, buffers: { [SERIES]: buffers } } })
  }
  add({ at: days, isLast: true })
  await client.close()
  await Promise.all(members.map(stop))
  clearImmediate(ticking)
}
