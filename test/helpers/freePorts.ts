import { existsSync } from 'node:fs'
import net, { type Server } from 'node:net'

/**
 * Below the ephemeral port range, where another program's outgoing connection may take a free port
 * at any time.
 */
const FIRST = 22_000
/** Brokers open two more ports: two below their own, and the next one for slaves. */
const PORTS_APART = 4
const PORTS_PER_PART = 33 * PORTS_APART
/** The parts end below the ports of `freePortOffset`. */
const PARTS = 60
/**
 * Values of PORT_OFFSET, 100 apart. They keep name servers, masters and slaves below the ephemeral
 * port range, and Raft ports above it. Within the range, Linux prefers even ports for connections
 * and the lower half for listeners, which leaves the odd ports of a group's members free.
 */
const OFFSETS = Array.from({ length: 14 }, (_, at) => 20_400 + 100 * at)
/** Ports of `scripts/fast-try.sh` without an offset. */
const FAST_TRY_PORTS = [
  9876, 10_911, 10_931, 10_951, 10_971, 30_911, 30_921, 30_931, 40_911, 40_912, 40_913
]
/** Listening on this port plus an offset reserves the offset. */
const OFFSET_LOCK_PORT = 9800

/**
 * The first port of this process's part. Listening on it reserves the part: a port may be free only
 * because its server is about to restart.
 */
let part: Promise<number> | null = null
let next = 0

/** Returns distinct free ports that no other test process gets. */
export async function freePorts(count: number): Promise<number[]> {
  part ??= takePart()
  const first = await part
  const ports: number[] = []
  for (let tried = 0; ports.length < count; tried++) {
    if (tried > 2 * PORTS_PER_PART) throw new Error('too few ports are free')
    next += PORTS_APART
    const port = first + (next % PORTS_PER_PART)
    if (port === first || ports.includes(port)) continue
    if (await isFree(port)) ports.push(port)
  }
  return ports
}

export async function freePort(): Promise<number> {
  const [port] = (await freePorts(1)) as [number]
  return port
}

/** Resolves to the first of eight ports in a row. */
export async function eightFreePorts(): Promise<number> {
  for (;;) {
    const [first, second] = (await freePorts(2)) as [number, number]
    if (second === first + PORTS_APART) return first
  }
}

/** Resolves to a PORT_OFFSET for `scripts/fast-try.sh` that no other test on this machine has. */
export async function freePortOffset(): Promise<number> {
  for (const offset of OFFSETS) {
    if (!(await reserve(OFFSET_LOCK_PORT + offset))) continue
    // A killed test has left its cluster, which `clean` ends.
    if (existsSync(`/tmp/rmqstore-${offset}`)) return offset
    const free = await Promise.all(FAST_TRY_PORTS.map(port => isFree(port + offset)))
    if (!free.includes(false)) return offset
  }
  throw new Error(`all ${OFFSETS.length} port offsets are taken`)
}

/** Resolves to whether this process may use a broker's default port, until it ends. */
export async function reserveDefaultPort(): Promise<boolean> {
  return (await reserve(FIRST - 1)) && (await isFree(10_911))
}

async function takePart(): Promise<number> {
  for (let at = 0; at < PARTS; at++) {
    const port = FIRST + at * PORTS_PER_PART
    if (await reserve(port)) return port
  }
  throw new Error(`${PARTS} processes of the tests have taken all ports`)
}

/** Listens until the process ends. Resolves to false if somebody else does. */
async function reserve(port: number): Promise<boolean> {
  return (await listenAt(port))?.unref() !== undefined
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenAt(port)
  if (server !== null) await new Promise(resolve => server.close(resolve))
  return server !== null
}

/** null: somebody does. */
function listenAt(port: number): Promise<Server | null> {
  return new Promise(resolve => {
    const server = net.createServer()
    server.once('error', () => resolve(null))
    server.listen(port, () => resolve(server))
  })
}
