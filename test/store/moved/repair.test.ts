// tier: thorough (simulates clusters)
/** Damaged and missing files of moved messages (R-S6, R-S7). */
import t from 'tap'
import { writeOff } from '../../../src/broker/admin/writeOff.ts'
import { names } from '../../tiered/onCluster.ts'
import { COUNT, filesOn, type MovedFixture, onMoved, PAYMENTS } from './onCluster.ts'

t.setTimeout(600_000)

const ALL = names(PAYMENTS, 0, COUNT)

t.test('a pull waits for the repair of a damaged file, on a follower and on the leader', t =>
  onMoved(t, async f => {
    for (const machine of [f.follower, f.cluster.leader()!]) {
      const intact = Buffer.from(machine.disk.contents(filesOn(machine)[1]!))
      const path = f.damage(machine, 20)
      t.strictSame(await f.paymentsOn(machine), ALL)
      t.ok(machine.disk.contents(path).equals(intact))
    }
  })
)

t.test('a missing file is fetched without a read, after a start and while it runs', t =>
  onMoved(t, async f => {
    const { follower } = f
    const files = filesOn(follower)
    const isBack = (): boolean => filesOn(follower).length === files.length
    await f.restart(follower, () => follower.disk.delete(files[0]!))
    await f.until('the first file is back', isBack)
    f.delete(follower, files[1]!)
    await f.until('the second file is back', isBack)
    t.strictSame(await f.paymentsOn(follower), ALL)
  })
)

t.test('the scrubber finds damage that no reader has', t =>
  onMoved(t, async f => {
    const { follower } = f
    const intact = Buffer.from(follower.disk.contents(filesOn(follower)[0]!))
    const path = f.damage(follower, 3)
    await f.until('it is repaired', () => follower.disk.contents(path).equals(intact))
    await f.until('the round ends', () => f.storeOf(follower).runtime().scrub.lastRoundMs > 0)
    t.equal(f.storeOf(follower).runtime().scrub.damaged, 1)
  })
)

t.test('a member with a damaged file is named until a peer has the file', t =>
  onMoved(t, async f => {
    const leader = f.cluster.leader()!
    const [other, intact] = f.cluster.brokers.filter(machine => machine !== leader)
    await f.cluster.stopInOrder(intact!)
    const path = f.damage(leader, 20)
    f.damage(other!, 21)
    const reading = f.paymentsOn(leader)
    await f.until('both know of their damage', async () => {
      const all = await Promise.all([leader, other!].map(machine => f.conditionsOn(machine)))
      return all.every(({ entriesLost }) => entriesLost !== undefined)
    })
    t.match(await f.conditionsOn(leader), {
      damagedFiles: path.split('/').at(-1),
      entriesLost: /moved messages .* raftWriteOff/
    })
    t.match(await writeOff(f.leader, false), { refusal: 'memberUnknown', text: intact!.name })
    f.cluster.start(intact!)
    t.strictSame(await reading, ALL)
    await f.until(
      'no condition is left',
      async () => !(await f.conditionsOn(other!))['damagedFiles']
    )
    t.equal(f.store.losses.of('damaged'), null)
  })
)

t.test('a leader that cannot repair its file transfers the leadership', t =>
  onMoved(t, async f => {
    const leader = f.cluster.leader()!
    leader.disk.failNext('write', 'ENOSPC', { path: '.unfinished', times: 1_000 })
    f.delete(leader, filesOn(leader)[0]!)
    await f.until('another member leads', () => (f.cluster.leader() ?? leader) !== leader)
    t.strictSame(await f.paymentsOn(f.cluster.leader()!), ALL)
    leader.disk.failNoMore()
    t.strictSame(await f.paymentsOn(leader), ALL)
  })
)

/** Resolves to the text of a write-off, once all members have failed to repair their files. */
async function writeOffWhenLost(f: MovedFixture, isDryRun = false): Promise<string> {
  await f.until('the leader knows of the damage', async () => {
    if (f.cluster.leader() === null) return false
    await f.cluster.scheduler.delay(5_000)
    return f.cluster.leader() !== null && 'entriesLost' in (await f.conditions())
  })
  return (await writeOff(f.leader, isDryRun)).text
}

t.test('a write-off loses nothing if the members have different damage', t =>
  onMoved(t, async f => {
    const [missing, withoutContents, withoutBlock] = f.cluster.brokers
    const path = filesOn(missing!)[1]!
    f.delete(missing!, path)
    f.damage(withoutContents!, 13)
    withoutContents!.disk.corrupt(path, withoutContents!.disk.contents(path).length - 20)
    f.damage(withoutBlock!, 22)
    t.match(await writeOffWhenLost(f), /^wrote off .*\n {2}no queue loses a message$/)
    for (const machine of f.cluster.brokers) t.strictSame(await f.paymentsOn(machine), ALL)
    t.equal(f.store.losses.of('damaged'), null)
  })
)

t.test('a write-off loses only the unreadable block, also on members that rebuild queues', t =>
  onMoved(t, async f => {
    for (const machine of f.cluster.brokers) f.damage(machine, 20)
    const dryRun = await writeOffWhenLost(f, true)
    t.equal(f.store.losses.of('damaged'), null)
    t.equal((await writeOff(f.leader, false)).text, dryRun.replace('would write', 'wrote'))
    const left = await f.paymentsOn(f.cluster.leader()!)
    const lost = ALL.filter(name => !left.includes(name))
    t.ok(lost.includes(`${PAYMENTS}20`) && lost.length <= 8, `one block: ${lost}`)
    t.match(dryRun, `${PAYMENTS}: ${lost.length} messages, ${lost.length} not consumed by G`)
    t.equal(f.store.losses.of('damaged')?.total, lost.length)
    const { follower } = f
    t.strictSame(await f.paymentsOn(follower), left)
    await f.restart(follower, () => {
      for (const path of follower.disk.paths())
        if (path.includes(`/consumequeue/${PAYMENTS}/`)) follower.disk.corrupt(path, 3)
    })
    t.strictSame(await f.paymentsOn(follower), left, 'after a repair of its queue')
    f.wipe(follower)
    f.cluster.start(follower)
    await f.serving(follower)
    t.strictSame(await f.paymentsOn(follower), left, 'after a snapshot')
  })
)

t.test('a damaged entry delays a move until a peer has provided the entry or its file', t =>
  onMoved(
    t,
    async f => {
      const { follower } = f
      await f.restart(follower)
      f.damage(follower, 2, '/raft/data/')
      // Its peers have trimmed that entry by the time it reads it.
      const { hook } = follower.disk
      const trimmed = f
        .until('the leader has trimmed', () => f.store.raft.log.startPosition > 0)
        .then(() => f.cluster.scheduler.delay(2_000))
      follower.disk.hook = operation =>
        operation.path.includes('.unfinished') ? trimmed : hook!(operation)
      f.damage(f.cluster.leader()!, 40, '/raft/data/')
      await f.offload()
      t.ok(f.cluster.log.lines.some(line => line.includes('Repaired a file of moved messages')))
      for (const machine of f.cluster.brokers) t.strictSame(await f.paymentsOn(machine), ALL)
    },
    false
  )
)

t.test('an entry that is damaged on all members delays the move until its write-off', t =>
  onMoved(
    t,
    async f => {
      for (const machine of f.cluster.brokers) await f.restart(machine)
      for (const machine of f.cluster.brokers) f.damage(machine, 20, '/raft/data/')
      f.expire()
      await f.store.cleanExpired()
      t.match(await writeOffWhenLost(f), /^wrote off entries .*not consumed by G/s)
      await f.offload()
      const lost = f.store.losses.of('damaged')!.total
      for (const machine of f.cluster.brokers)
        t.equal((await f.paymentsOn(machine)).length, COUNT - lost)
    },
    false
  )
)
