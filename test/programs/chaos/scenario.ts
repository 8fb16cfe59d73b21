import { Admin, ClientError, Producer } from '../../../src/client/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import {
  checkBacklog,
  createInAllGroups,
  createInFirstGroup,
  firstLeader,
  populate
} from '../production/contents.ts'
import { asApplication, asOperator, IS_PRODUCTION } from '../production/environment.ts'
import { RESEND_GROUP, RESEND_TOPIC } from '../sim/resends.ts'
import type { AgentRequest, NodesState, OpenResponse } from './agent.ts'
import { type Bus, type Recorder, Subject } from './bus.ts'
import { sharedNowMs } from './events.ts'
import { Health } from './health.ts'
import type { LoadCounts, LoadRequest } from './load.ts'
import { BROKERS, NAME_SERVERS } from './systems.ts'
import {
  CONCURRENT_GROUP,
  FULL,
  HAS_BUCKET,
  JAVA_CLIENTS,
  LOOSE,
  ORDERED,
  ORDERLY_GROUP,
  OUTAGE_MS,
  PROBE,
  pause,
  QUEUES,
  REGISTER_GROUP
} from './topics.ts'

const POLL_MS = 50
/** Reading everything at the end takes longer after a long outage. */
const ASK_TIMEOUT_MS = 180_000 + OUTAGE_MS
const CALL_TIMEOUT_MS = 2000
/** The load works when its last acknowledgement is not older. */
const FRESH_MS = 300
/** A cluster with its disks, links and processes in order is whole within this. */
const WHOLE_TIMEOUT_MS = 60_000
/** Resources that the load's account may use. */
const RESOURCES = [
  ...[ORDERED, LOOSE, RESEND_TOPIC, PROBE, FULL].map(topic => `Topic:${topic}`),
  ...[ORDERLY_GROUP, CONCURRENT_GROUP, REGISTER_GROUP, RESEND_GROUP, 'chaos_reader'].map(
    group => `Group:${group}`
  ),
  ...JAVA_CLIENTS.flatMap(({ topic, group }) => [`Topic:${topic}`, `Group:${group}`])
]

export interface SceneOptions {
  episode: number
  /** Pauses between sends, ms. */
  rate: { senderMs: number; looseMs: number }
  /** How long two nodes that must not elect are watched: longer than an election takes. */
  watchMs: number
  /** Whether brokers get disks that can be filled. */
  smallDisks: boolean
  /** Whether the group's members can be asked for: ours. */
  membership: boolean
}

/** A cluster under load, as the faults see it. */
export class Fixture {
  readonly random: SeededRandom
  readonly watchMs: number
  health = new Health(null)
  readonly #hasMembership: boolean
  readonly #bus: Bus
  readonly #recorder: Recorder
  #admin: Admin
  #nodeOf: ReadonlyMap<string, string> = new Map()
  #nameServers = ''

  private constructor(bus: Bus, recorder: Recorder, random: SeededRandom, options: SceneOptions) {
    this.watchMs = options.watchMs
    this.#hasMembership = options.membership
    this.#bus = bus
    this.#recorder = recorder
    this.random = random
    this.#admin = new Admin({ nameServers: '127.0.0.1:1', ...asOperator })
  }

  /** A new cluster with empty disks, its topics made, the load at work. */
  static async open(
    bus: Bus,
    recorder: Recorder,
    random: SeededRandom,
    options: SceneOptions
  ): Promise<Fixture> {
    const { episode, rate, smallDisks } = options
    const fixture = new Fixture(bus, recorder, random, options)
    const opened = await bus.invoke<OpenResponse>(
      Subject.agent,
      {
        op: 'open',
        episode,
        smallDisks,
        encrypted: random.next() < 0.5
      } satisfies AgentRequest,
      ASK_TIMEOUT_MS
    )
    const { nameServers } = opened
    fixture.#nameServers = nameServers
    if (options.membership) fixture.health = new Health(nameServers)
    fixture.#nodeOf = new Map(Object.entries(opened.brokers))
    await fixture.#admin.close()
    fixture.#admin = new Admin({ nameServers, ...asOperator, callTimeoutMs: CALL_TIMEOUT_MS })
    await fixture.leader()
    if (IS_PRODUCTION) await populate(nameServers, RESOURCES)
    const javaTopics = JAVA_CLIENTS.map(({ topic }) => topic)
    for (const topic of [ORDERED, RESEND_TOPIC, ...javaTopics, PROBE])
      await fixture.makeTopic(topic, QUEUES)
    await createInAllGroups(fixture.#admin, LOOSE, QUEUES)
    await fixture.load({ op: 'open', nameServers, ...rate })
    await fixture.until('the first acknowledgements', () => fixture.acknowledging())
    return fixture
  }

  agent<T = null>(request: AgentRequest): Promise<T> {
    return this.#bus.invoke<T>(Subject.agent, request, ASK_TIMEOUT_MS)
  }

  load<T = null>(request: LoadRequest): Promise<T> {
    return this.#bus.invoke<T>(Subject.load, request, ASK_TIMEOUT_MS)
  }

  makeTopic(topic: string, queues: number): Promise<void> {
    return createInFirstGroup(this.#admin, topic, queues)
  }

  /** Where clients reach the node. */
  address(node: string): string {
    for (const [address, name] of this.#nodeOf) if (name === node) return address
    throw new Error(`there is no broker ${node}`)
  }

  /** Resolves when `mqadmin check` has this finding about the node. */
  reports(node: string, finding: string, ...options: string[]): Promise<void> {
    return this.health.names(`^${this.address(node)}: .*(${finding})`, ...options)
  }

  counts(): Promise<LoadCounts> {
    return this.load<LoadCounts>({ op: 'counts' })
  }

  async acknowledging(): Promise<boolean> {
    return (await this.counts()).sinceMs < FRESH_MS
  }

  /** Resolves when so many further sends were acknowledged. */
  async furtherSends(count: number): Promise<void> {
    const { acknowledged } = await this.counts()
    await this.until(
      `${count} further sends`,
      async () => (await this.counts()).acknowledged >= acknowledged + count
    )
  }

  async until(
    what: string,
    holds: () => Promise<boolean>,
    timeoutMs = WHOLE_TIMEOUT_MS
  ): Promise<void> {
    const deadlineMs = sharedNowMs() + timeoutMs
    while (!(await holds())) {
      if (sharedNowMs() > deadlineMs) throw new Error(`${what}: not within ${timeoutMs} ms`)
      await pause(POLL_MS)
    }
  }

  /** Resolves when the node has ended by itself. */
  async endsByItself(node: string): Promise<void> {
    await this.until(`${node} to end by itself`, async () => {
      const { ended } = await this.agent<NodesState>({ op: 'state' })
      return ended[node] !== undefined
    })
  }

  /** Resolves to the code with which a send is rejected now; to null when it is taken. */
  async rejection(): Promise<number | null> {
    const producer = new Producer({
      nameServers: this.#nameServers,
      ...asApplication,
      producerGroup: 'chaos_probe',
      sendRetries: 0,
      retryWithinMs: CALL_TIMEOUT_MS
    })
    try {
      await producer.start()
      await producer.send({ topic: PROBE, body: 'probe' })
      return null
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return error.responseCode ?? -1
    } finally {
      await producer.close()
    }
  }

  /** The node that the name servers have as leader. */
  async leader(): Promise<string> {
    let found: string | null = null
    await this.until('a leader', async () => {
      found = await this.#registeredLeader()
      return found !== null
    })
    return found!
  }

  async followers(): Promise<string[]> {
    const leader = await this.leader()
    return this.random.shuffled(BROKERS.filter(node => node !== leader))
  }

  fault(
    kind: 'start' | 'healed' | 'end',
    fault: string,
    number: number,
    nodes: readonly string[],
    note?: string
  ): void {
    const head = { at: sharedNowMs(), client: 'conductor', op: 'fault' as const, kind }
    this.#recorder.add({ ...head, fault, number, nodes, ...(note === undefined ? {} : { note }) })
  }

  /** Resolves when all nodes run, one leads, sends are acknowledged and the followers have what the leader has now. */
  async whole(): Promise<void> {
    let lacking = ''
    try {
      await this.until('', async () => {
        lacking = await this.#lacks()
        return lacking === ''
      })
    } catch (error) {
      throw new Error(`not whole ${WHOLE_TIMEOUT_MS / 1000} s after the fault: ${lacking}`, {
        cause: error
      })
    }
  }

  /** Resolves to the size of the leader's log now, once all of that has left its disk. */
  async offloaded(): Promise<number> {
    const offset = async (which: 'Min' | 'Max'): Promise<number> => {
      const info = await this.#admin.brokers.runtimeInfo(this.address(await this.leader()))
      return Number(info.get(`commitLog${which}Offset`))
    }
    const [start, end] = [await offset('Min'), await offset('Max')]
    let reached = start
    // A long outage leaves much to do, so only a standstill is a failure.
    while (reached < end) {
      const before = reached
      await this.until('the upload to go on', async () => {
        reached = await offset('Min').catch(() => before)
        return reached > before
      })
    }
    return end - start
  }

  /** Cleans up as far as possible after a fault that could not be completed. */
  async restore(): Promise<void> {
    await this.agent({ op: 'heal' })
    if (HAS_BUCKET) await this.agent({ op: 'bucket', state: null })
    for (const node of BROKERS) await this.agent({ op: 'free', node })
    await this.agent({ op: 'resume', nodes: BROKERS })
    await this.agent({ op: 'start', nodes: [...NAME_SERVERS, ...BROKERS] })
  }

  /** Rejects if the backlog is damaged, or if a server has reached its memory limit. */
  async close(): Promise<number> {
    if (IS_PRODUCTION) await checkBacklog(this.#nameServers)
    await this.#admin.close()
    return this.agent<number>({ op: 'close' })
  }

  /** Returns what is not in order; empty if everything is. */
  async #lacks(): Promise<string> {
    const { ended } = await this.agent<NodesState>({ op: 'state' })
    const [gone] = Object.entries(ended)
    if (gone !== undefined) return `${gone[0]} ended by itself: ${gone[1]}`
    const leader = await this.#registeredLeader()
    if (leader === null) return 'no leader'
    const outside = this.#hasMembership ? await this.#outside(leader) : ''
    if (outside !== '') return outside
    const target = await this.#logEnd(leader)
    if (target === null) return `${leader} leads and does not answer`
    for (const node of BROKERS) {
      const end = await this.#logEnd(node)
      if (end === null) return `${node} does not answer`
      if (end < target) {
        // Retries: under load it always lags slightly.
        await pause(POLL_MS)
        const later = await this.#logEnd(node)
        if (later === null || later < target) return `${node} has ${later} of ${target} bytes`
      }
    }
    return (await this.acknowledging()) ? '' : 'no acknowledgements'
  }

  /** Reports which node is not a voter: one that lost its disk is readmitted step by step. */
  async #outside(leader: string): Promise<string> {
    try {
      const { members } = await this.#admin.brokers.raftStatus(this.address(leader))
      const voters = members.filter(member => member.role === 'voter').map(member => member.id)
      const whole = members.length === BROKERS.length && voters.length === BROKERS.length
      return whole ? '' : `only ${voters.join(', ')} of ${members.length} members vote`
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return `${leader} leads and does not answer`
    }
  }

  async #registeredLeader(): Promise<string | null> {
    try {
      const address = await firstLeader(this.#admin)
      return this.#nodeOf.get(address ?? '') ?? null
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return null
    }
  }

  async #logEnd(node: string): Promise<number | null> {
    try {
      const info = await this.#admin.brokers.runtimeInfo(this.address(node))
      return Number(info.get('commitLogMaxOffset'))
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return null
    }
  }
}
