/** One failover: writes each kind of state, kills the master, and reads it from the new one. */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { type Addresses, until } from '../../../bench/harness/system.ts'
import type { Requests } from './requests.ts'
import { type Outcome, type Tally, tally } from './results.ts'

/** RocketMQ's slaves copy metadata at every fourth run of a task with a period of 3 s. */
const COPY_PERIOD_MS = 12_000
/** Minimum age of the old state at the kill, which gives the slaves two chances to copy it. */
const OLD_MS = 25_000
/** Age of the new state at the kill. */
const NEW_MS = 1_000
/** Due times of the timers, relative to the kill. */
const TIMERS_SECONDS = [-10, -9, -8, -7, -6, -5, -4, -3, -2, -1, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20]
/** The popped messages and the last timer are due this long after the kill. */
const LAST_DUE_MS = 20_000
/** Times after that, or after a later recovery, in which repeats and missing messages may arrive. */
const [REPEATS_MS, MISSING_MS] = [15_000, 60_000]
/** Both systems release a lock after this time. */
const LOCK_MS = 60_000
const TIMEOUT_MS = 120_000
const [PROBE_MS, POLL_MS] = [50, 1_000]
const HOUR_MS = 3_600_000

const BODIES = Array.from({ length: 10 }, (_, n) => String(n))
const [COMMITTED_OFFSET, RESET_OFFSET] = [BODIES.length, 3]
/** The checks never use `OldTopic` and `OldGroup`, because a use could create them again. */
const TOPICS = ['Consumed', 'Latest', 'Timed', 'Popped', 'Probes', 'OldTopic']
const GROUPS = ['Reader', 'Committer', 'Resetter', 'Locker', 'Popper', 'OldGroup']

export class Trial {
  readonly #requests: Requests
  readonly #servers: Addresses
  /** Due times of the timers, which are also their bodies. */
  #timersMs: number[] = []
  /** Bodies that the new master has delivered to the POP consumer. */
  readonly #poppedAgain: string[] = []

  constructor(requests: Requests, servers: Addresses) {
    this.#requests = requests
    this.#servers = servers
  }

  /** `kill` ends the master for good. Rejects if the state cannot be written or read. */
  async run(kill: () => Promise<unknown>): Promise<Outcome> {
    await this.#writeOldState()
    // The random part keeps the kill from always falling between the same two copies.
    const plannedMs = Date.now() + OLD_MS + NEW_MS + randomInt(COPY_PERIOD_MS)
    await this.#startDeliveries(plannedMs)
    await this.#writeNewState()
    await pause(NEW_MS)
    await this.#sendAll('Latest')
    const killedMs = Date.now()
    assert(killedMs < plannedMs + LAST_DUE_MS / 2, 'the machine is too busy to kill in time')
    const [, recoveredMs] = await Promise.all([kill(), this.#recover()])
    const lock = await this.#checkLock()
    assert(Date.now() < plannedMs - NEW_MS + LOCK_MS, 'the lock has expired during the failover')
    await this.#awaitDeliveries(Math.max(plannedMs + LAST_DUE_MS, recoveredMs))
    return { tallies: { ...(await this.#check(killedMs)), lock }, outageMs: recoveredMs - killedMs }
  }

  async #sendAll(topic: string): Promise<void> {
    for (const body of BODIES) await this.#requests.send(topic, body)
  }

  async #writeOldState(): Promise<void> {
    const requests = this.#requests
    for (const topic of TOPICS) await requests.createTopic(topic)
    for (const group of GROUPS) await requests.createGroup(group)
    await this.#sendAll('Consumed')
    await this.#sendAll('Popped')
    for (const group of ['Committer', 'Resetter'])
      await requests.commit(group, 'Consumed', COMMITTED_OFFSET)
    await until(TIMEOUT_MS, async () => (await requests.lock('Locker', 'Consumed', 'A')) || null)
  }

  /** Sets the timers and pops the messages. Resolves when it is time for the new state. */
  async #startDeliveries(killMs: number): Promise<void> {
    const requests = this.#requests
    const pop = () => requests.pop('Popper', 'Popped', killMs + LAST_DUE_MS - Date.now())
    const popped = await pop()
    this.#timersMs = TIMERS_SECONDS.map(seconds => killMs + seconds * 1000)
    for (const dueMs of this.#timersMs) await requests.send('Timed', String(dueMs), dueMs)
    // A consumer keeps polling while it works on its messages.
    while (Date.now() < killMs - NEW_MS - 2 * POLL_MS) {
      popped.push(...(await pop()))
      await pause(POLL_MS)
    }
    assert.deepEqual(popped, BODIES, 'the messages in flight')
    await pause(Math.max(0, killMs - NEW_MS - Date.now()))
  }

  async #writeNewState(): Promise<void> {
    const requests = this.#requests
    assert(await requests.lock('Locker', 'Consumed', 'A'), 'the owner renews its lock')
    assert(!(await requests.lock('Locker', 'Consumed', 'B')), 'the lock excludes others')
    await requests.createTopic('NewTopic')
    await requests.createGroup('NewGroup')
    await requests.reset('Resetter', 'Consumed', RESET_OFFSET)
    assert.equal(await requests.offset('Resetter', 'Consumed'), RESET_OFFSET)
    const names = await requests.names()
    assert(names.includes('NewTopic') && names.includes('NewGroup'), 'both are listed')
  }

  /** Follows the name server to the new master. Resolves to the time of its first SEND_OK. */
  async #recover(): Promise<number> {
    const requests = this.#requests
    const startMs = Date.now()
    let lastNote = ''
    const note = (text: string): null => {
      if (text !== lastNote) console.log(`# ${Date.now() - startMs} ms after the kill: ${text}`)
      lastNote = text
      return null
    }
    for (; Date.now() < startMs + TIMEOUT_MS; await pause(PROBE_MS)) {
      const master = await requests.masterAt(this.#servers.nameServer)
      if (master === undefined || master === this.#servers.address) continue
      if (master !== requests.address) note('the name server lists a new master')
      requests.address = master
      const sentMs = await requests
        .send('Probes', 'probe')
        .then(Date.now, error => note(error.message))
      if (sentMs !== null) return sentMs
    }
    throw new Error('no new master accepts sends')
  }

  /** Counts the lock as kept if another client is refused, and its owner can renew it. */
  async #checkLock(): Promise<Tally> {
    const isTaken = await this.#requests.lock('Locker', 'Consumed', 'B')
    if (isTaken) console.log('# another client got the lock')
    const isKept = !isTaken && (await this.#requests.lock('Locker', 'Consumed', 'A'))
    return tally(['A'], isKept ? ['A'] : [])
  }

  /** Polls for the timers and the popped messages, all of which are due at `dueMs`. */
  async #awaitDeliveries(dueMs: number): Promise<void> {
    let endMs = dueMs + MISSING_MS
    for (; Date.now() < endMs; await pause(POLL_MS)) {
      this.#poppedAgain.push(...(await this.#requests.pop('Popper', 'Popped', HOUR_MS)))
      const timers = tally(this.#timersMs.map(String), await this.#requests.read('Reader', 'Timed'))
      if (timers.lost + tally(BODIES, this.#poppedAgain).lost === 0)
        endMs = Math.min(endMs, Math.max(dueMs, Date.now()) + REPEATS_MS)
    }
  }

  async #check(killedMs: number): Promise<Omit<Outcome['tallies'], 'lock'>> {
    const requests = this.#requests
    const offsetOf = async (group: string) => String(await requests.offset(group, 'Consumed'))
    const names = await requests.names()
    const timers = await requests.read('Reader', 'Timed')
    return {
      messages: tally(BODIES, await requests.read('Reader', 'Latest')),
      oldMetadata: tally(
        ['OldTopic', 'OldGroup', String(COMMITTED_OFFSET)],
        [...names, await offsetOf('Committer')]
      ),
      newMetadata: tally(['NewTopic', 'NewGroup'], names),
      reset: tally([String(RESET_OFFSET)], [await offsetOf('Resetter')]),
      timersBefore: tally(this.#timersMs.filter(ms => ms <= killedMs).map(String), timers),
      timersAfter: tally(this.#timersMs.filter(ms => ms > killedMs).map(String), timers),
      popped: tally(BODIES, this.#poppedAgain)
    }
  }
}
