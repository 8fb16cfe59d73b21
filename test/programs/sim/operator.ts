import type { MembershipChange } from '../../../src/raft/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { SimGroup } from './group.ts'
import type { Machine } from './machine.ts'

const MEMBERS_MIN = 3
/** Longer than an election timeout: everything is retained for a responsive member. */
const AWAY_MS_MIN = 2_000
const AWAY_MS_MAX = 8_000
const TRIM_EVERY_MS = 500
const ASKED_MAX = 20
const ASK_AGAIN_MS = 300

/** Called with each action and its target. */
type Done = (kind: string, machine: Machine, text: string) => void

/** An operator's commands to a disturbed group. */
export class Operator {
  readonly #group: SimGroup
  readonly #victim: Machine
  readonly #later: (delayMs: number, run: () => void) => void

  /** `victim` is the machine whose disk may lose data. */
  constructor(group: SimGroup, victim: Machine, later: (delayMs: number, run: () => void) => void) {
    this.#group = group
    this.#victim = victim
    this.#later = later
  }

  /** Deletes old segments, often while a follower is down, which then needs a snapshot. */
  trim(random: SeededRandom, done: Done): void {
    const group = this.#group
    this.#trimNow(done)
    const leader = group.leader()
    const followers = group.brokers.filter(machine => machine !== leader)
    const away = random.pick(followers)
    const awayMs = random.between(AWAY_MS_MIN, AWAY_MS_MAX)
    if (away.process === null || random.chance(0.4)) return
    group.heldOff.add(away)
    group.kill(away)
    for (let atMs = TRIM_EVERY_MS; atMs < awayMs; atMs += TRIM_EVERY_MS) {
      this.#later(atMs, () => this.#trimNow(done))
    }
    this.#later(awayMs, () => group.start(away))
  }

  #trimNow(done: Done): void {
    const leader = this.#group.leader()
    if (leader === null) return
    this.#group.running
      .get(leader)!
      .store.cleanExpired()
      .then(
        trimmed => {
          if (trimmed) done('trim', leader, '')
        },
        // It leads no longer, or is dead.
        () => {}
      )
  }

  /**
   * Adds a member, removes one, or changes the preferred leader. A removed member may rejoin, with
   * its disk or an empty one.
   */
  changeMembers(random: SeededRandom, done: Done): void {
    const group = this.#group
    const leader = group.leader()
    if (leader === null) return
    const { members } = group.running.get(leader)!.store.raft.status()
    const ids = members.map(({ id }) => id)
    const outside = group.brokers.filter(({ name }) => !ids.includes(name))
    const candidates = [...group.spares, ...outside]
    const id = random.pick(ids)
    if (candidates.length > 0 && random.chance(0.6))
      this.#add(random.pick(candidates), ids, random, done)
    else if (new Set(ids).size > MEMBERS_MIN && random.chance(0.8)) {
      this.#invoke('removeMember', { op: 'remove', id }, ASKED_MAX, done)
    } else {
      const priority = random.below(3)
      this.#invoke('preferMember', { op: 'update', id, raftAddress: null, priority }, 1, done)
    }
  }

  #add(machine: Machine, members: readonly string[], random: SeededRandom, done: Done): void {
    const group = this.#group
    if (group.spares.includes(machine)) group.join(machine)
    else if (random.chance(0.5) && this.#isGoneForGood(machine, members)) {
      group.kill(machine)
      group.checker.wiped(machine)
      machine.disk.wipe()
      machine.state.wipe()
    }
    group.start(machine)
    const add = { op: 'add', id: machine.name, raftAddress: null, priority: null } as const
    this.#invoke('addMember', add, ASKED_MAX, done)
  }

  /** All members that run know that it was removed: nobody will want its vote any more, and its disk may go. */
  #isGoneForGood(machine: Machine, members: readonly string[]): boolean {
    return [...this.#group.running].every(([{ name }, { store }]) => {
      if (!members.includes(name)) return true
      const known = store.raft.status()
      return known.configurationCommitted && known.members.every(({ id }) => id !== machine.name)
    })
  }

  /** Asks the current leader. Repeats after a temporary rejection, as the command does. */
  #invoke(kind: string, change: MembershipChange, times: number, done: Done): void {
    const group = this.#group
    const again = (text: string): void => {
      group.log.add('FAULT', 'faults', `${kind} ${change.id}: ${text}`)
      if (times > 1) this.#later(ASK_AGAIN_MS, () => this.#invoke(kind, change, times - 1, done))
    }
    const leader = group.leader()
    if (leader === null) {
      again('nobody leads')
      return
    }
    const { raft } = group.running.get(leader)!.store
    const voters = raft.status().members.filter(({ role }) => role === 'voter')
    // As the only voter, the victim would commit entries that no other disk has.
    const hasOtherVoter = voters.some(({ id }) => id !== change.id && id !== this.#victim.name)
    if (change.op === 'remove' && !hasOtherVoter) {
      done('keepMember', leader, change.id)
      return
    }
    raft.changeMembership(change).then(
      ({ refusal, text }) => {
        if (refusal === null) done(kind, leader, change.id)
        else again(text)
      },
      (error: unknown) => again(String(error))
    )
  }
}
