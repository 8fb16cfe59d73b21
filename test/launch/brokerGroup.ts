import type { ChildProcess } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import type { Test } from 'tap'
import { Admin, Producer, type SendResult } from '../../src/client/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { type Group, GroupLauncher, localMembers, type Variables } from '../helpers/launcher.ts'
import { QueueReader } from '../helpers/readers.ts'
import { type Ended, mqadmin, Program } from './programs.ts'

const GROUP = 'RaftNode00'
export const CLUSTER = 'RaftCluster'
export const TOPIC = 'Disks'
const WAIT_MS = 60_000
const POLL_MS = 50
const CALL_TIMEOUT_MS = 15_000

type Status = Awaited<ReturnType<Admin['brokers']['raftStatus']>>

/** For brokers with `aclEnable=true`: the content of their plain_acl.yml, and an admin from it. */
export interface Access {
  readonly file: (id: string) => string
  readonly credentials: { readonly accessKey: string; readonly secretKey: string }
}

/** Three brokers and a name server as processes of bin, on a disk each that a test may exchange, copy or empty. */
export class BrokerGroup extends GroupLauncher {
  readonly nameServer = this.nameServers
  readonly admin: Admin
  readonly producer: Producer
  readonly #t: Test
  readonly #programs = new Map<string, Program>()
  readonly #lines: readonly string[]

  private constructor(t: Test, group: Group, lines: readonly string[], access?: Access) {
    super(t.testdir(), group)
    this.#t = t
    this.#lines = lines
    const common = { nameServers: group.nameServers, ...access?.credentials }
    this.admin = new Admin({ ...common, callTimeoutMs: CALL_TIMEOUT_MS })
    this.producer = new Producer({ ...common, producerGroup: 'P' })
    t.teardown(async () => {
      await this.producer.close()
      await this.admin.close()
    })
  }

  /** All of them run, one leads, and the topic is there with one queue. `lines`: of the brokers' files, beside the usual. */
  static async start(t: Test, lines: readonly string[], access?: Access): Promise<BrokerGroup> {
    const nameServers = `127.0.0.1:${await freePort()}`
    const ports: [number, number][] = []
    while (ports.length < 3) ports.push([await freePort(), await freePort()])
    const members = localMembers(ports)
    const group = new BrokerGroup(
      t,
      { cluster: CLUSTER, name: GROUP, nameServers, members },
      lines,
      access
    )
    for (const id of access === undefined ? [] : group.ids) {
      mkdirSync(group.path(id, 'conf'), { recursive: true })
      writeFileSync(group.accessFile(id), access!.file(id))
    }
    await group.boot('ns0')
    await group.boot(...group.ids)
    await group.leader()
    await group.until('the topic', () =>
      group.admin.createTopic(CLUSTER, TOPIC, { queues: 1 }).then(
        () => true,
        () => false
      )
    )
    await group.until('all members in the route', async () => {
      const route = await group.admin.route(TOPIC).catch(() => null)
      return route?.brokers[0]?.addresses.size === members.size
    })
    await group.producer.start()
    return group
  }

  accessFile(id: string): string {
    return this.path(id, 'conf', 'plain_acl.yml')
  }

  protected override configOf(id: string): string {
    return `${super.configOf(id)}${['shutdownGraceSeconds=1', ...this.#lines].join('\n')}\n`
  }

  protected override spawn(
    name: string,
    file: string,
    args: string[],
    env: Variables
  ): ChildProcess {
    const program = new Program(this.#t, file, args, { env })
    this.#programs.set(name, program)
    return program.child
  }

  override run(id: string, env: Variables = {}): Program {
    super.run(id, { ROCKETMQ_HOME: this.path(id), ...env })
    return this.#programs.get(id)!
  }

  /** Starts these and waits until they take connections. */
  async boot(...ids: string[]): Promise<void> {
    await Promise.all(ids.map(id => this.run(id).says(/boot success/)))
  }

  /** Also waits for the broker itself, which has its supervisor's output open. */
  override async signal(id: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    await this.end(id, signal)
    return this.#programs.get(id)!.child.exitCode
  }

  end(id: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<Ended> {
    const program = this.#programs.get(id)!
    program.child.kill(signal)
    return program.ended
  }

  status(id: string): Promise<Status> {
    return this.admin.brokers.raftStatus(this.address(id))
  }

  /** Null while it does not respond. */
  statusOrNull(id: string): Promise<Status | null> {
    return this.status(id).catch(() => null)
  }

  /** Waits for one of these (default: all) that leads and takes messages. */
  async leader(ids = this.ids): Promise<string> {
    let found = ''
    await this.until('a leader', async () => {
      for (const id of ids) {
        const status = await this.statusOrNull(id)
        if (status?.role === 'leader') found = id
      }
      return found !== ''
    })
    return found
  }

  /** Waits until each of these is a voter in order and has applied all that the leader has. */
  async whole(ids = this.ids): Promise<void> {
    const { commitIndex } = await this.status(await this.leader(ids))
    for (const id of ids) {
      await this.until(`${id} to be whole`, async () => {
        const status = await this.statusOrNull(id)
        if (status === null || status.trouble !== '' || status.membership !== 'voter') return false
        return status.appliedIndex >= commitIndex
      })
    }
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + WAIT_MS
    while (!(await holds())) {
      if (performance.now() > deadlineMs) {
        const states = await Promise.all(this.ids.map(id => this.#describe(id)))
        throw new Error(`waited in vain for ${what}: ${states.join('; ')}`)
      }
      await new Promise(resolve => setTimeout(resolve, POLL_MS))
    }
  }

  async #describe(id: string): Promise<string> {
    const program = this.#programs.get(id)!
    const { exitCode, signalCode } = program.child
    if (exitCode !== null || signalCode !== null)
      return `${id} ended with ${exitCode ?? signalCode}: ${program.stderr}`
    const status = await this.statusOrNull(id)
    if (status === null) return `${id} does not answer: ${program.stdout}${program.stderr}`
    const { role, term, lastIndex, commitIndex, appliedIndex, leaderId, trouble } = status
    return `${id} ${role} t${term} ${leaderId} last ${lastIndex} commit ${commitIndex} applied ${appliedIndex} ${trouble}`
  }

  /**
   * Waits for the acknowledgement. The producer retries under the same key; a new send after a
   * failed one might create a duplicate.
   */
  async send(body: string): Promise<SendResult> {
    const deadlineMs = performance.now() + WAIT_MS
    for (;;) {
      try {
        const retryWithinMs = Math.max(1, deadlineMs - performance.now())
        return await this.producer.send({ topic: TOPIC, body }, { retryWithinMs })
      } catch (error) {
        if (performance.now() > deadlineMs) throw error
        await new Promise(resolve => setTimeout(resolve, POLL_MS))
      }
    }
  }

  /** Returns the topic's bodies from an offset on, as far as they are available immediately. */
  async bodies(from: SendResult): Promise<string[]> {
    const consumer = new QueueReader({ nameServers: this.nameServer, group: 'C' })
    await consumer.start()
    try {
      const { messages } = await consumer.fetch(from.queue, from.queueOffset, {
        maxMessages: 32,
        waitMs: 20_000
      })
      return messages.map(({ body }) => body.toString())
    } finally {
      await consumer.close()
    }
  }

  /** Runs mqadmin; its status with all that it printed. */
  mqadmin(...argv: string[]): Promise<{ status: number; text: string }> {
    return mqadmin(...argv, '-n', this.nameServer)
  }
}
