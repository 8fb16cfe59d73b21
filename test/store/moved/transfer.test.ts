// tier: thorough (simulates clusters)
/** Snapshots with files of moved messages (R-S5), under power losses and with little space. */
import t from 'tap'
import type { Machine } from '../../programs/sim/machine.ts'
import { A_SEGMENT, names, SEGMENT_BYTES } from '../../tiered/onCluster.ts'
import { COUNT, filesOn, type MovedFixture, onMoved, PAYMENTS } from './onCluster.ts'

t.setTimeout(600_000)

/** Cuts the power after ever more operations on moved files, up to `max` times, and restarts. */
function losePowerOften(f: MovedFixture, machine: Machine, max: number): { losses: number } {
  const { hook } = machine.disk
  const count = { losses: 0 }
  let operations = 0
  machine.disk.hook = operation => {
    if (
      count.losses === max ||
      !operation.path.includes('/moved') ||
      ++operations < 3 + 2 * count.losses
    )
      return hook!(operation)
    operations = 0
    count.losses += 1
    f.cluster.scheduler.after(0, null, 'sim', () => f.cluster.powerLoss(machine))
    f.cluster.scheduler.after(100, null, 'sim', () => f.cluster.start(machine))
    return new Promise(() => {})
  }
  return count
}

t.test('a wiped member gets all files although it loses power during the transfer', t =>
  onMoved(t, async f => {
    const { follower } = f
    f.wipe(follower)
    const count = losePowerOften(f, follower, 100)
    f.cluster.start(follower)
    await f.serving(follower)
    t.ok(count.losses >= 5, `${count.losses} power losses`)
    follower.disk.hook = null
    await f.serving(follower)
    t.strictSame(await f.paymentsOn(follower), names(PAYMENTS, 0, COUNT))
    t.notOk(f.cluster.log.lines.some(line => /Repaired a file|LMQ2085/.test(line)))
  })
)

t.test('a member that loses power during its moves needs no repair', t =>
  onMoved(
    t,
    async f => {
      const { follower } = f
      const count = losePowerOften(f, follower, 7)
      await f.offload()
      const { startPosition } = f.store.raft.log
      await f.until('it has trimmed', () => {
        const store = f.cluster.running.get(follower)?.store
        return store !== undefined && store.raft.log.startPosition >= startPosition
      })
      follower.disk.hook = null
      await f.serving(follower)
      t.ok(count.losses >= 5, `${count.losses} power losses`)
      t.strictSame(await f.paymentsOn(follower), names(PAYMENTS, 0, COUNT))
      t.notOk(f.cluster.log.lines.some(line => /Repaired a file|LMQ2085|Snapshot ready/.test(line)))
    },
    false
  )
)

t.test('a slow receiver fetches each file once while trims overtake its snapshots', t =>
  onMoved(t, async f => {
    const { follower } = f
    // As on a nearly full disk, no trim waits for the receiver.
    Object.defineProperty(f.store.raft, 'snapshotFloor', { value: Number.POSITIVE_INFINITY })
    f.wipe(follower)
    const { hook } = follower.disk
    const fetched: string[] = []
    follower.disk.hook = operation => {
      if (operation.kind !== 'write' || !operation.path.includes('/copy/moved/'))
        return hook!(operation)
      fetched.push(operation.path)
      return f.cluster.scheduler.delay(2_000)
    }
    f.cluster.start(follower)
    for (let round = 0; round < 3; round++) {
      await f.until('it fetches another file', () => fetched.length > round)
      await f.send(PAYMENTS, A_SEGMENT)
      const { startPosition } = f.store.raft.log
      await f.until('the leader trims', async () => {
        await f.store.cleanExpired()
        return f.store.raft.log.startPosition > startPosition
      })
    }
    await f.serving(follower)
    t.ok(
      f.cluster.log.lines.some(line => line.includes('LMQ1052')),
      'a snapshot was overtaken'
    )
    t.strictSame(fetched, [...new Set(fetched)])
    t.strictSame(await f.paymentsOn(follower), names(PAYMENTS, 0, COUNT + 3 * A_SEGMENT))
  })
)

t.test("a wiped member gets an intact file although the leader's is damaged", t =>
  onMoved(t, async f => {
    const { follower } = f
    f.damage(f.cluster.leader()!, 20)
    f.cluster.leader()!.disk.failNext('write', 'ENOSPC', { path: '.unfinished', times: 1_000 })
    f.wipe(follower)
    f.cluster.start(follower)
    await f.serving(follower)
    t.strictSame(await f.paymentsOn(follower), names(PAYMENTS, 0, COUNT))
  })
)

t.test('a follower whose disk is mostly moved files catches up without a second copy of them', t =>
  onMoved(t, async f => {
    await f.send(PAYMENTS, 20 * A_SEGMENT)
    await f.offload()
    const { follower } = f
    const before = filesOn(follower).length
    const { hook } = follower.disk
    const fetched = new Set<string>()
    follower.disk.hook = operation => {
      if (operation.kind === 'write' && operation.path.includes('/copy/moved/'))
        fetched.add(operation.path)
      return hook!(operation)
    }
    await f.replace(async () => {
      follower.disk.capacityBytes = follower.disk.usedBytes() + 10 * SEGMENT_BYTES
      follower.disk.shownBytes = null
      await f.send(PAYMENTS, 3 * A_SEGMENT)
      await f.offload()
    })
    await f.serving(follower)
    t.equal(fetched.size, filesOn(follower).length - before)
    t.strictSame(await f.paymentsOn(follower), names(PAYMENTS, 0, COUNT + 23 * A_SEGMENT))
  })
)

t.test('a follower without space for a snapshot deletes its obsolete files', t =>
  onMoved(t, async f => {
    const backlog = 20 * A_SEGMENT
    await f.send(PAYMENTS, backlog)
    await f.offload()
    const { follower } = f
    const [obsolete] = filesOn(follower)
    const offset = COUNT + backlog
    await f.replace(async () => {
      follower.disk.capacityBytes = Math.ceil(follower.disk.usedBytes() / 0.7)
      follower.disk.shownBytes = null
      const offsets = [{ group: 'G', topic: PAYMENTS, queueId: 0, offset }]
      await f.store.execute({ type: 'commitOffsets', offsets })
      await f.send(PAYMENTS, backlog)
      await f.offload()
      await f.until('the leader deletes files', () => filesOn(f.cluster.leader()!)[0] !== obsolete)
    })
    await f.serving(follower)
    t.ok(f.cluster.log.lines.some(line => line.includes('LMQ1060')))
    t.strictSame(filesOn(follower), filesOn(f.cluster.leader()!))
    t.strictSame(
      (await f.paymentsOn(follower)).slice(-backlog),
      names(PAYMENTS, offset, offset + backlog)
    )
  })
)
