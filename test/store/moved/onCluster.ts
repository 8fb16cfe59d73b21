/** Runs a test on a simulated group whose retention has moved a backlog of payments. */
import type { Test } from 'tap'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { compareText } from '../../../src/protocol/index.ts'
import type { GroupSettings } from '../../../src/store/index.ts'
import type { Machine } from '../../programs/sim/machine.ts'
import { runScript } from '../../programs/sim/scripted.ts'
import { A_SEGMENT, Fixture, readAll } from '../../tiered/onCluster.ts'

export const PAYMENTS = 'Payments'
/** Payments that `onMoved` sends. They fill three segments. */
export const COUNT = 3 * A_SEGMENT

export function filesOn({ disk }: Machine): string[] {
  return disk
    .paths()
    .filter(path => /\/raft\/moved\/[\d-]+$/.test(path))
    .sort(compareText)
}

export class MovedFixture extends Fixture {
  /** Lets all messages expire on the current leader, so that it keeps only owed ones. */
  expire(): void {
    this.store.configure({ fileReservedMs: 1 })
  }

  /** Flips a bit in a payment of a member's log or moved files. Returns the path. */
  damage(machine: Machine, payment: number, folder = '/raft/moved/'): string {
    const { disk } = machine
    const body = `${PAYMENTS}${payment}   `
    const path = disk
      .paths()
      .find(each => each.includes(folder) && disk.contents(each).includes(body))!
    this.cluster.checker.damaged(machine)
    this.cluster.mayEnd.add(machine)
    disk.corrupt(path, disk.contents(path).indexOf(body) + 100)
    return path
  }

  /** Deletes a file behind the back of a running member. */
  delete(machine: Machine, path: string): void {
    this.cluster.mayEnd.add(machine)
    machine.disk.delete(path)
  }

  /** Restarts a member, and so empties its caches. */
  async restart(machine: Machine, meanwhile = (): unknown => null): Promise<void> {
    await this.cluster.stopInOrder(machine)
    meanwhile()
    this.cluster.start(machine)
    await this.serving(machine)
  }

  override offload(): Promise<void> {
    this.expire()
    return super.offload()
  }

  serving(machine: Machine): Promise<void> {
    return this.until(`${machine.name} has caught up`, () => {
      const store = this.cluster.running.get(machine)?.store
      if (store === undefined || this.cluster.leader() === null || store.isIndexing) return false
      return store.raft.status().appliedIndex >= this.store.raft.status().commitIndex
    })
  }

  wipe(machine: Machine): void {
    this.cluster.kill(machine)
    this.cluster.checker.wiped(machine)
    machine.disk.wipe()
    machine.state.wipe()
  }

  paymentsOn(machine: Machine): Promise<string[]> {
    return readAll(this.storeOf(machine), PAYMENTS)
  }

  conditionsOn(machine: Machine): Promise<Record<string, string>> {
    return this.conditions(this.cluster.running.get(machine)!)
  }
}

/** With `isMoved` false, the payments are still in the log. */
export function onMoved(
  t: Test,
  script: (f: MovedFixture) => Promise<void>,
  isMoved = true
): Promise<void> {
  return runScript(t, { pauseMs: 50, reservedMs: null }, async group => {
    const f = new MovedFixture(group)
    await f.until('the group starts', () => group.running.size === 3 && group.leader() !== null)
    await f.until('it can move messages', () => f.store.retention.canMove)
    await f.leader.topics.ensure(newTopic(PAYMENTS, 1))
    await f.store.execute({ type: 'putGroup', group: { groupName: 'G' } as GroupSettings })
    const offsets = [{ group: 'G', topic: PAYMENTS, queueId: 0, offset: 0 }]
    await f.store.execute({ type: 'commitOffsets', offsets })
    await f.send(PAYMENTS, COUNT)
    await f.send('Clicks', A_SEGMENT)
    if (isMoved) await f.offload()
    await script(f)
  })
}
