/** The faults of the run in real time. */
import type { Admin } from '../../../src/client/index.ts'
import { pause } from '../chaos/topics.ts'
import type { Values } from './samples.ts'
import type { Servers } from './servers.ts'

/** The member that is never killed and usually leads, so that its heap can show growth. */
export const SURVIVOR = 'n0'
const FAULT_MS = 5_000
const POLL_MS = 100
const RECOVERY_TIMEOUT_MS = 300_000

/** The first half leaves the leader its term, and with it the state that only a term holds. */
const CYCLE = [
  'kill follower',
  'pause follower',
  'kill follower',
  'kill name server',
  'stop follower',
  'partition follower',
  'kill follower',
  'kill follower',
  'kill leader',
  'pause leader',
  'stop leader',
  'partition leader',
  'kill leader'
] as const

export class Faults {
  readonly #servers: Servers
  readonly #admin: Admin
  #count: number

  /** `startsAtLeader` is for a run that is too short for a whole cycle. */
  constructor(servers: Servers, admin: Admin, startsAtLeader: boolean) {
    this.#servers = servers
    this.#admin = admin
    this.#count = startsAtLeader ? CYCLE.indexOf('kill leader') : 0
  }

  /** Causes the next fault. Resolves when the group has recovered, and rejects if it does not. */
  async next(): Promise<{ fault: string; values: Values }> {
    const { nodes } = this.#servers
    const fault = CYCLE[this.#count++ % CYCLE.length]!
    const isFatal = /^(kill|stop)/.test(fault)
    const other = `n${1 + (this.#count % 2)}`
    const member = fault.endsWith('leader') && !isFatal ? SURVIVOR : other
    let values: Values = {}
    if (fault.endsWith('leader')) await this.lead(member)
    if (fault === 'kill name server') {
      await nodes.end('ns1', 'SIGKILL')
      await pause(FAULT_MS)
      await nodes.start('ns1')
    } else if (isFatal) values = await this.#restart(member, fault.startsWith('kill'))
    else if (fault.startsWith('pause')) {
      nodes.signal(member, 'SIGSTOP')
      await pause(FAULT_MS)
      nodes.signal(member, 'SIGCONT')
    } else {
      for (const peer of this.#servers.addresses.keys())
        if (peer !== member) await nodes.links.cut(member, peer)
      await pause(FAULT_MS)
      await nodes.links.heal()
    }
    await this.lead(SURVIVOR)
    return { fault, values }
  }

  /** Resolves when this member leads. */
  async lead(member: string): Promise<void> {
    await this.#until(`${member} to lead`, async () => {
      const { role, leaderId } = await this.#status(member)
      if (role === 'leader') return true
      await this.#admin.brokers.raftTransferLeader(this.#servers.addresses.get(leaderId)!, member)
      return false
    })
  }

  /** Resolves to whether this member responds and leads now. */
  async leads(member: string): Promise<boolean> {
    return (await this.#status(member).catch(() => null))?.role === 'leader'
  }

  /** Measures the restart up to the moment at which the member has caught up. */
  async #restart(member: string, isKilled: boolean): Promise<Values> {
    const { nodes } = this.#servers
    if (isKilled) nodes.signal(member, 'SIGKILL')
    await nodes.end(member, isKilled ? 'SIGKILL' : 'SIGTERM')
    await pause(FAULT_MS)
    const state = await this.#servers.stateValues(member, 'n1, n2')
    const { commitIndex } = await this.#status(SURVIVOR).catch(() => ({ commitIndex: 0 }))
    const startMs = performance.now()
    await nodes.start(member)
    await this.#until(
      `${member} to catch up`,
      async () => (await this.#status(member)).appliedIndex >= commitIndex
    )
    const wallMs = performance.now() - startMs
    const { cpuMs } = await this.#servers.usage(member)
    return { ...state, restart: { 'n1, n2': cpuMs }, restartWall: { 'n1, n2': wallMs } }
  }

  #status(member: string): ReturnType<Admin['brokers']['raftStatus']> {
    return this.#admin.brokers.raftStatus(this.#servers.addresses.get(member)!)
  }

  async #until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + RECOVERY_TIMEOUT_MS
    while (!(await holds().catch(() => false))) {
      if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`)
      await pause(POLL_MS)
    }
  }
}
