// tier: thorough (simulates clusters)
/** Applied entries that no member has any more (R-D13 to R-D15), and reset machines (R-D16). */

import t, { type Test } from 'tap'
import { writeOff } from '../../src/broker/admin/writeOff.ts'
import { Producer } from '../../src/client/index.ts'
import { compareText } from '../../src/protocol/index.ts'
import type { Machine } from '../programs/sim/machine.ts'
import { withRetries } from '../programs/sim/retry.ts'
import { runScript } from '../programs/sim/scripted.ts'
import { A_SEGMENT, Fixture, names, readAll, SEGMENT_BYTES } from '../tiered/onCluster.ts'

t.setTimeout(1_200_000)
const HOUR_MS = 3_600_000

function onGroup(t: Test, script: (f: Fixture) => Promise<void>, pointMs = 0): Promise<void> {
  const history = pointMs > 0 ? { history: { reservedMs: null, pointMs } } : {}
  return runScript(t, { reservedMs: HOUR_MS, ...history }, async group => {
    const f = new Fixture(group)
    await f.until(
      'the group starts',
      () => group.running.size === 3 && group.leader() !== null && f.store.featureLevel.current >= 4
    )
    await script(f)
  })
}

function segmentsOf({ disk }: Machine): string[] {
  return disk
    .paths()
    .filter(path => /raft\/data\/\d+$/.test(path))
    .sort(compareText)
}

/** Flips a bit in the entry with this text: in the text, or in the header. */
function flip(machine: Machine, text: string, inHeader = false): void {
  for (const path of segmentsOf(machine)) {
    const bytes = machine.disk.contents(path)
    const at = bytes.indexOf(text)
    if (at >= 0) machine.disk.corrupt(path, inHeader ? bytes.lastIndexOf('LDMQ', at) + 9 : at)
  }
}

/** Stops the running members, damages each, and starts them again. */
async function restart(
  f: Fixture,
  damage: (machine: Machine) => void,
  how: 'stopInOrder' | 'kill' | 'powerLoss' = 'stopInOrder'
): Promise<void> {
  const group = f.cluster
  await group.scheduler.delay(3_000)
  const machines = [...group.running.keys()]
  if (how === 'powerLoss') for (const machine of machines) await f.storeOf(machine).checkpoint()
  await Promise.all(machines.map(async machine => group[how](machine)))
  for (const machine of machines) {
    group.checker.damaged(machine)
    damage(machine)
    group.start(machine)
  }
  await f.until(
    'a member leads',
    () => group.running.size === machines.length && group.leader() !== null
  )
  await group.scheduler.delay(5_000)
}

async function assertAllRead(t: Test, f: Fixture, topic: string, bodies: string[]): Promise<void> {
  const { appliedIndex } = f.store.runtime()
  for (const machine of f.cluster.brokers) {
    await f.until(`${machine.name} is intact`, () => {
      const store = f.cluster.running.get(machine)?.store
      return (
        store !== undefined &&
        store.runtime().appliedIndex >= appliedIndex &&
        store.raft.log.lost.faults.length === 0
      )
    })
    t.strictSame(await readAll(await f.indexed(machine), topic), bodies)
  }
}

for (const how of ['stopInOrder', 'kill', 'powerLoss'] as const)
  t.test(`bits that flip on all members cost only their messages, after ${how}`, t =>
    onGroup(t, async f => {
      for (let i = 0; i < 4; i++) await f.send('T', 1)
      await f.send('Other', 1)
      await restart(
        f,
        machine => {
          flip(machine, 'T1   ')
          // A power loss also takes the index unit, which identifies an entry without a header.
          flip(machine, 'T3   ', how !== 'powerLoss')
        },
        how
      )
      await f.send('T', 1)
      await t.rejects(readAll(f.store, 'T'), /damaged/)
      t.match((await writeOff(f.leader, true)).text, /would write off.*T: 2 messages/s)
      t.match(await f.conditions(), { entriesLost: 'raftWriteOff' })
      t.equal((await writeOff(f.leader, false)).refusal, null)
      await assertAllRead(t, f, 'T', ['T0', 'T2', 'T4'])
      await restart(f, () => {}, how)
      await assertAllRead(t, f, 'T', ['T0', 'T2', 'T4'])
      t.notOk('entriesLost' in (await f.conditions()))
    })
  )

for (const [which, at] of [
  ['first', 0],
  ['middle', 1]
] as const)
  t.test(`a lagging member catches up after a deleted ${which} segment is written off`, t =>
    onGroup(t, async f => {
      const lagging = f.follower
      f.cluster.kill(lagging)
      await f.send('Ended', 1)
      await f.send('T', A_SEGMENT)
      await f.send('Ended', 1)
      await f.send('T', 3 * A_SEGMENT)
      await f.store.execute({
        type: 'commitOffsets',
        offsets: [{ group: 'G', topic: 'T', queueId: 0, offset: 0 }]
      })
      const kept: string[] = []
      for (const [i, name] of names('T', 0, 4 * A_SEGMENT).entries()) {
        const { physicalOffset } = (await f.store.lookups.unit('T', 0, i))!
        if (Math.floor(physicalOffset / SEGMENT_BYTES) !== at) kept.push(name)
      }
      await restart(f, machine => machine.disk.delete(segmentsOf(machine)[at]!))
      t.match(await writeOff(f.leader, false), { refusal: 'memberUnknown' })
      f.cluster.start(lagging)
      await f.cluster.scheduler.delay(5_000)
      const lost = 4 * A_SEGMENT - kept.length
      t.match(
        (await writeOff(f.leader, false)).text,
        `T: ${lost} messages, ${lost} not consumed by G`
      )
      await assertAllRead(t, f, 'T', kept)
      await f.send('Ended', 1)
      await assertAllRead(t, f, 'Ended', [`Ended${1 - at}`, 'Ended2'])
    })
  )

t.test('a member that was down repairs a segment that the others have lost', t =>
  onGroup(t, async f => {
    await f.send('T', 3 * A_SEGMENT)
    const intact = f.follower
    await f.cluster.stopInOrder(intact)
    await restart(f, machine => machine.disk.delete(segmentsOf(machine)[1]!))
    f.cluster.start(intact)
    await assertAllRead(t, f, 'T', names('T', 0, 3 * A_SEGMENT))
  })
)

t.test('an idle member whose replay reaches a written-off entry gets a snapshot', t =>
  onGroup(t, async f => {
    for (let i = 0; i < 3; i++) await f.send('T', 1)
    await restart(f, machine => flip(machine, 'T1   '))
    await writeOff(f.leader, false)
    await assertAllRead(t, f, 'T', ['T0', 'T2'])
    const { cluster: group, follower } = f
    await group.stopInOrder(follower)
    follower.state.wipe()
    const { appliedIndex } = f.store.runtime()
    group.start(follower)
    await assertAllRead(t, f, 'T', ['T0', 'T2'])
    t.equal(f.store.runtime().appliedIndex, appliedIndex, 'nothing was written')
  })
)

t.test('a leader whose majority lacks a lost entry names the way out', t =>
  onGroup(t, async f => {
    const { cluster: group, follower: lagging } = f
    group.kill(lagging)
    for (let i = 0; i < 3; i++) await f.send('T', 1)
    await restart(f, machine => flip(machine, 'T1   '))
    group.start(lagging)
    await group.scheduler.delay(3_000)
    t.match(await f.conditions(), { entriesLost: 'raftWriteOff' })
    group.kill(group.brokers.find(machine => machine !== lagging && machine !== group.leader())!)
    await group.scheduler.delay(5_000)
    t.match(await f.conditions(), { entriesLost: 'raftRestore' })
  })
)

t.test('lost timers delay no others, wait for the write-off, and are then dropped', t =>
  onGroup(t, async f => {
    const process = f.cluster.spawnClient(0)
    const nameServers = f.cluster.nameServerAddresses
    const producer = new Producer({ nameServers, platform: process.platform, producerGroup: 'G' })
    await producer.start()
    const lost = names('my timer ', 0, 9)
    for (const body of [...lost, 'intact'])
      await withRetries(process, 100, () =>
        producer.send({ topic: 'Later', body, delayMs: 15_000 })
      )
    await f.send('T', 1)
    await restart(f, machine => {
      for (const body of lost) flip(machine, body)
    })
    await f.cluster.scheduler.delay(15_000)
    t.equal(f.store.tables.timers.count, lost.length)
    t.match((await writeOff(f.leader, false)).text, /timer: 9 messages/)
    await f.until('it is dropped', () => f.store.tables.timers.count === 0)
  })
)

t.test('entries are restored from the segments and the last point in the bucket', t =>
  onGroup(
    t,
    async f => {
      await f.send('T', 2 * A_SEGMENT)
      await f.send('T', 1, 'Last')
      const { appliedIndex } = f.store.runtime()
      await f.until(
        'a point has them',
        () => (f.store.tables.tiered.head?.point?.index ?? 0) >= appliedIndex
      )
      await restart(f, machine => {
        machine.disk.delete(segmentsOf(machine)[1]!)
        flip(machine, 'Last0')
      })
      t.match((await writeOff(f.leader, false)).text, 'no entry')
      await assertAllRead(t, f, 'T', [...names('T', 0, 2 * A_SEGMENT), 'Last0'])
    },
    5_000
  )
)

t.test('uploads continue after a write-off, and a new member indexes them', t =>
  onGroup(
    t,
    async f => {
      await f.until('the first point exists', () => Boolean(f.store.tables.tiered.head?.point))
      for (let i = 0; i < 3; i++) await f.send('T', 1)
      await restart(f, machine => flip(machine, 'T1   '))
      t.match((await writeOff(f.leader, false)).text, 'T: 1 messages')
      await f.replace(async () => {
        await f.send('Other', 3 * A_SEGMENT)
        f.cluster.cluster.jump(2 * HOUR_MS)
        await f.offload()
      })
      await assertAllRead(t, f, 'T', ['T0', 'T2'])
    },
    HOUR_MS
  )
)

t.test('a member whose log was reset in place recovers, because the leader remembers', t =>
  onGroup(t, async f => {
    const { cluster: group, follower } = f
    const { disk } = follower
    await group.stopInOrder(follower)
    const files = disk
      .paths()
      .filter(path => path.includes('/raft/'))
      .map(path => [path, Buffer.from(disk.contents(path))] as const)
    group.start(follower)
    await f.send('T', 1)
    await assertAllRead(t, f, 'T', ['T0'])
    await group.stopInOrder(follower)
    // The member cannot know of its loss before it has reached the leader.
    group.checker.wiped(follower)
    for (const [path, bytes] of files) {
      disk.overwrite(path, 0, bytes)
      disk.shorten(path, bytes.length)
    }
    let warnings = 0
    group.log.listeners.push((_, line) => {
      if (line.startsWith('LMQ1070')) warnings += 1
    })
    group.start(follower)
    await assertAllRead(t, f, 'T', ['T0'])
    await f.until('it has recovered', () => f.storeOf(follower).raft.status().trouble === null)
    t.equal(warnings, 1)
  })
)
