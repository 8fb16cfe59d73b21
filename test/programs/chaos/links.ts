import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'

const exec = promisify(execFile)

export const PREFIX = '10.77.0'
/** Where the load runs and everything else that is not a node. */
export const HARNESS_ADDRESS = `${PREFIX}.1`
/** Nobody's: what is sent to it is lost without a word. */
const NOWHERE_MAC = '02:00:00:00:00:01'
/**
 * By default, a bridge takes the lowest address of its ports. Unplugging that port changes it,
 * which removes the harness's cuts and makes the nodes' ARP caches stale.
 */
const BRIDGE_MAC = '02:00:00:00:00:02'
/** A link that hardly moves: about 50 KB a second, and up to half a second in a queue. */
const SLOW = ['rate', '400kbit', 'burst', '4kb', 'latency', '500ms']

/** Switched cables between the nodes, each in a network namespace of its own. Runs inside `isolation.ts`' namespaces. */
export class Links {
  readonly #addresses = new Map<string, string>()
  readonly #cuts = new Set<string>()
  /** Arguments of `tc` that remove each limit. */
  readonly #slow = new Map<string, string[]>()
  readonly #delays: ChildProcess[] = []
  readonly #prefix: string

  /** The harness has the address `prefix`.1, and the nodes have .11, .12 and so on. */
  constructor(prefix = PREFIX) {
    this.#prefix = prefix
  }

  async open(): Promise<void> {
    await exec('mount', ['-t', 'tmpfs', 'tmpfs', '/run'])
    await ip('link', 'add', 'hub', 'address', BRIDGE_MAC, 'type', 'bridge')
    await ip('addr', 'add', `${this.address(HARNESS)}/24`, 'dev', 'hub')
    await ip('link', 'set', 'hub', 'up')
    await ip('link', 'set', 'lo', 'up')
  }

  /** Makes the node's namespace and resolves to its address. `unreachable` is that of a first interface. */
  async addNode(name: string, unreachable?: string): Promise<string> {
    const address = `${this.#prefix}.${11 + this.#addresses.size}`
    this.#addresses.set(name, address)
    await ip('netns', 'add', name)
    if (unreachable !== undefined) {
      await ip('-n', name, 'link', 'add', 'first', 'type', 'veth', 'peer', 'name', 'nowhere')
      await ip('-n', name, 'addr', 'add', `${unreachable}/24`, 'dev', 'first')
      for (const end of ['first', 'nowhere']) await ip('-n', name, 'link', 'set', end, 'up')
    }
    await ip('link', 'add', `v-${name}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name)
    await ip('link', 'set', `v-${name}`, 'master', 'hub', 'up')
    await ip('-n', name, 'link', 'set', 'lo', 'up')
    await ip('-n', name, 'addr', 'add', `${address}/24`, 'dev', 'eth0')
    await ip('-n', name, 'link', 'set', 'eth0', 'up')
    return address
  }

  address(name: string): string {
    return this.#addresses.get(name) ?? `${this.#prefix}.1`
  }

  /** Returns an address that stays with the node if `swap` changes its other one. See `addFixed`. */
  fixedAddress(name: string): string {
    return `${this.#prefix}.${111 + [...this.#addresses.keys()].indexOf(name)}`
  }

  async addFixed(name: string): Promise<void> {
    await ip('-n', name, 'addr', 'replace', `${this.fixedAddress(name)}/32`, 'dev', 'eth0')
  }

  /** Gives each of two nodes the other's address. */
  async swap(one: string, other: string): Promise<void> {
    const [first, second] = [this.address(one), this.address(other)]
    for (const [name, from, to] of [
      [one, first, second],
      [other, second, first]
    ] as const) {
      await ip('-n', name, 'addr', 'del', `${from}/24`, 'dev', 'eth0')
      await ip('-n', name, 'addr', 'add', `${to}/24`, 'dev', 'eth0')
      this.#addresses.set(name, to)
    }
    for (const name of [HARNESS, ...this.#addresses.keys()])
      await ip(...inside(name), 'neigh', 'flush', 'dev', device(name))
  }

  /** From now on, traffic from `from` to `to` is dropped; the reverse direction still works. */
  async cut(from: string, to: string): Promise<void> {
    const neighbour = [this.address(to), 'lladdr', NOWHERE_MAC, 'nud', 'permanent']
    await ip(...inside(from), 'neigh', 'replace', ...neighbour, 'dev', device(from))
    this.#cuts.add(`${from}>${to}`)
  }

  /** Disconnects a node for good, which also drops its multicasts and virtual addresses. */
  async unplug(name: string): Promise<void> {
    await ip('link', 'set', `v-${name}`, 'nomaster')
  }

  /** Limits what the node sends, or receives, by a token bucket with these parameters of tc-tbf(8). */
  async slow(name: string, bucket = SLOW, direction: 'out' | 'in' = 'out'): Promise<void> {
    const [where, cable] = direction === 'out' ? [['-n', name], 'eth0'] : [[], `v-${name}`]
    await exec('tc', [...where, 'qdisc', 'replace', 'dev', cable, 'root', 'tbf', ...bucket])
    this.#slow.set(`${name} ${direction}`, [...where, 'qdisc', 'del', 'dev', cable, 'root'])
  }

  /** Delays the packets between two nodes by `ms` each way. `program` is the built `delayLink.c`. */
  async delay(one: string, other: string, ms: number, program: string): Promise<void> {
    const link = spawn(program, [`${one}-${other}`, `${other}-${one}`, String(ms)])
    this.#delays.push(link)
    await once(link.stdout, 'data')
    const ends = [
      [one, other],
      [other, one]
    ] as const
    for (const [from, to] of ends) await ip('link', 'set', `${from}-${to}`, 'netns', from, 'up')
    for (const [from, to] of ends) {
      const route = [this.address(to), 'dev', `${from}-${to}`, 'src', this.address(from)]
      await ip('-n', from, 'route', 'add', ...route)
    }
  }

  async heal(): Promise<void> {
    for (const pair of this.#cuts) {
      const [from = '', to = ''] = pair.split('>')
      await ip(...inside(from), 'neigh', 'del', this.address(to), 'dev', device(from))
    }
    this.#cuts.clear()
    for (const undo of this.#slow.values()) await exec('tc', undo)
    this.#slow.clear()
    // Their devices and routes disappear with them.
    for (const link of this.#delays.splice(0)) link.kill()
  }
}

/** Name for the load and anything else that is not a node. */
export const HARNESS = 'harness'

function inside(name: string): string[] {
  return name === HARNESS ? [] : ['-n', name]
}

function device(name: string): string {
  return name === HARNESS ? 'hub' : 'eth0'
}

async function ip(...args: string[]): Promise<void> {
  await exec('ip', args)
}
