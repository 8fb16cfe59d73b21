import { bucketFaults } from './bucketFaults.ts'
import { DAMAGE_KINDS, type Damage } from './damage.ts'
import { diskFaults } from './diskFaults.ts'
import { type Fault, HOLD_MS_MAX, HOLD_MS_MIN, hold, nodeOf, roles, SLEPT_SENDS } from './fault.ts'
import { HARNESS } from './links.ts'
import type { Fixture } from './scenario.ts'
import { BROKERS, NAME_SERVERS } from './systems.ts'
import { pause } from './topics.ts'

const STALL_MS = 500
const STALLS = 4
const STALL_EVERY_MS = 1200
const STALLED = 'stalls in the last minute'
const SKEW_MS_MIN = 10_000
const HOUR_MS = 3_600_000

/** Every direction between these two sets. */
function pairs(from: readonly string[], to: readonly string[]): [string, string][] {
  return from.flatMap(a => to.map((b): [string, string] => [a, b]))
}

/** Both directions between these two sets. */
function both(some: readonly string[], others: readonly string[]): [string, string][] {
  return [...pairs(some, others), ...pairs(others, some)]
}

/** Blocks these directions for a while. `node` is a pattern for the member that is then absent. */
async function cutOff(fixture: Fixture, ways: [string, string][], node: string): Promise<void> {
  await fixture.agent({ op: 'cut', pairs: ways })
  await hold(fixture, fixture.health.namesAbsent(node))
  await fixture.agent({ op: 'heal' })
}

/** Cuts ways between the leader and the other brokers. */
function leaderCut(
  name: string,
  output: string,
  ways: (leader: readonly string[], peers: readonly string[]) => [string, string][]
): Fault {
  return {
    name,
    async run(fixture, began) {
      const leader = await fixture.leader()
      began(leader)
      const peers = BROKERS.filter(other => other !== leader)
      await cutOff(fixture, ways([leader], peers), leader)
      return output
    }
  }
}

const kills: Fault[] = [
  ...roles('kill', role => async (fixture, began) => {
    const node = await nodeOf(fixture, role)
    began(node)
    await fixture.agent({ op: 'kill', nodes: [node] })
    await fixture.furtherSends(20)
    await fixture.health.namesAbsent(node)
    await fixture.agent({ op: 'start', nodes: [node] })
    return 'kill -9'
  }),
  ...roles(
    'crash',
    role => async (fixture, began) => {
      const node = await nodeOf(fixture, role)
      began(node)
      await fixture.agent({ op: 'crash', nodes: [node] })
      await fixture.furtherSends(20)
      // The broker may be back before a check ends.
      await fixture.health.names(`LMQ1047: Lost connection to ${node}`, '-v')
      return 'kill -9 of the broker, whose supervisor starts it again'
    },
    { ownOnly: true }
  ),
  {
    name: 'kill-two',
    async run(fixture, began) {
      const nodes = [await fixture.leader(), (await fixture.followers())[0]!]
      began(...nodes)
      await fixture.agent({ op: 'kill', nodes })
      await pause(fixture.random.between(0, HOLD_MS_MIN))
      await fixture.health.namesAbsent(nodes[0]!)
      await fixture.agent({ op: 'start', nodes })
      return 'kill -9'
    }
  },
  {
    name: 'kill-all',
    async run(fixture, began) {
      began(...BROKERS)
      await fixture.agent({ op: 'kill', nodes: BROKERS })
      await fixture.health.names('is missing|no broker is registered|no response from')
      await fixture.agent({ op: 'start', nodes: BROKERS })
      return 'kill -9'
    }
  },
  ...roles('pause', role => async (fixture, began) => {
    const node = await nodeOf(fixture, role)
    began(node)
    await fixture.agent({ op: 'pause', nodes: [node] })
    const ms = fixture.random.between(300, 2 * HOLD_MS_MAX)
    // Short pauses must stay short: they end around an election.
    await Promise.all([pause(ms), ms > HOLD_MS_MAX ? fixture.health.namesAbsent(node) : null])
    await fixture.agent({ op: 'resume', nodes: [node] })
    if (ms > 2 * STALL_MS && ms <= HOLD_MS_MAX) await fixture.reports(node, STALLED, '-v')
    return 'SIGSTOP'
  }),
  ...roles('restart', role => async (fixture, began) => {
    const node = await nodeOf(fixture, role)
    began(node)
    await fixture.agent({ op: 'stop', nodes: [node] })
    await fixture.health.namesAbsent(node)
    await fixture.agent({ op: 'start', nodes: [node] })
    return 'SIGTERM'
  })
]

const nameServers: Fault[] = [1, NAME_SERVERS.length].map(count => ({
  name: count === 1 ? 'name-server' : 'name-servers',
  async run(fixture, began) {
    const nodes = fixture.random.shuffled(NAME_SERVERS).slice(0, count)
    began(...nodes)
    await fixture.agent({ op: 'kill', nodes })
    await hold(fixture, fixture.health.names(count === 1 ? '^the name server' : '^no name server'))
    await fixture.agent({ op: 'start', nodes })
    return 'kill -9'
  }
}))

const links: Fault[] = [
  ...roles('partition', role => async (fixture, began) => {
    const node = await nodeOf(fixture, role)
    const rest = [...BROKERS, ...NAME_SERVERS, HARNESS].filter(other => other !== node)
    began(node)
    await cutOff(fixture, both([node], rest), node)
    return 'cut off from everything'
  }),
  leaderCut('partition-peers', 'the leader loses its peers and keeps its clients', both),
  leaderCut('one-way-out', 'peers do not hear the leader', pairs),
  leaderCut('one-way-in', 'the leader does not hear its peers', (leader, peers) =>
    pairs(peers, leader)
  ),
  {
    name: 'one-link',
    async run(fixture, began) {
      const [follower = ''] = await fixture.followers()
      const leader = await fixture.leader()
      began(leader, follower)
      await cutOff(fixture, both([leader], [follower]), `(${leader}|${follower})`)
      return 'leader and one follower do not reach each other'
    }
  },
  ...roles('slow-link', role => async (fixture, began) => {
    const node = await nodeOf(fixture, role)
    began(node)
    await fixture.agent({ op: 'slow', node })
    // A follower's acknowledgements fit through that limit.
    if (role === 'follower') await fixture.agent({ op: 'slow', node, direction: 'in' })
    await hold(
      fixture,
      fixture.health.names(
        `LMQ4040.*${node}|LMQ1020.*link|${node} is (silent|catching up|not connected)`,
        '-v'
      )
    )
    await fixture.agent({ op: 'heal' })
    return '400 kbit/s'
  }),
  ...roles(
    'strangers',
    role => async (fixture, began) => {
      const node = await nodeOf(fixture, role)
      began(node)
      const seed = fixture.random.below(2 ** 31)
      const holdMs = fixture.random.between(HOLD_MS_MIN, HOLD_MS_MAX)
      let count = 0
      let hasCheckEnded = false
      // A member logs each reason at most twice a minute, also if an earlier fault had it.
      const sendNoise = async (): Promise<void> => {
        while (!hasCheckEnded)
          count += await fixture.agent<number>({ op: 'strangers', node, seed, holdMs })
      }
      const named = fixture.reports(node, 'LMQ104[34]', '-v').finally(() => {
        hasCheckEnded = true
      })
      await Promise.all([named, sendNoise()])
      return `${count} connections that sent noise, a quarter of them within TLS`
    },
    { ownOnly: true, calm: true }
  )
]

const insides: Fault[] = [
  ...roles(
    'stall',
    role => async (fixture, began) => {
      const node = await nodeOf(fixture, role)
      began(node)
      for (let i = 0; i < STALLS; i += 1) {
        await fixture.agent({ op: 'inject', node, order: { stallMs: STALL_MS } })
        await pause(STALL_EVERY_MS)
      }
      await fixture.reports(node, STALLED, '-v')
      return `${STALLS} times ${STALL_MS} ms`
    },
    { ownOnly: true, calm: true }
  ),
  ...roles(
    'clock',
    role => async (fixture, began) => {
      const node = await nodeOf(fixture, role)
      const drawnMs = Math.round(fixture.random.between(-HOUR_MS, HOUR_MS))
      const clockOffsetMs = drawnMs + Math.sign(drawnMs) * SKEW_MS_MIN
      began(node)
      await fixture.agent({ op: 'inject', node, order: { clockOffsetMs } })
      await hold(fixture, fixture.reports(node, 'LMQ4028'))
      await fixture.agent({ op: 'inject', node, order: { clockOffsetMs: 0 } })
      return `wall clock off by ${Math.round(clockOffsetMs / 1000)} s`
    },
    { ownOnly: true, calm: true }
  )
]

/** Files that only our broker has. */
const OWN_FILES: readonly Damage[] = ['index', 'hardstate', 'acknowledged', 'queues', 'state']

/**
 * Resolves when the check names the damage. Random damage may hit bytes that only the scrubber
 * reads, or none that count, so the member's log decides what must be named.
 */
async function namesDamage(fixture: Fixture, node: string, damage: Damage): Promise<void> {
  if (damage === 'wipe') return fixture.health.names(`LMQ1008: ${node} came back`)
  if (damage === 'hardstate') return fixture.reports(node, 'LMQ1030')
  if (damage === 'acknowledged') return fixture.reports(node, 'LMQ1032')
  for (const code of await fixture.agent<string[]>({ op: 'damageCodes', node }))
    await fixture.reports(node, code)
}

const damageFaults: Fault[] = DAMAGE_KINDS.map(damage => ({
  name: damage,
  ownOnly: OWN_FILES.includes(damage),
  async run(fixture, began) {
    const node = fixture.random.pick(BROKERS)
    began(node)
    await fixture.agent({ op: 'kill', nodes: [node] })
    await fixture.furtherSends(SLEPT_SENDS)
    await fixture.health.namesAbsent(node)
    const seed = fixture.random.below(2 ** 31)
    const done = await fixture.agent<string>({ op: 'damage', node, damage, seed })
    await fixture.agent({ op: 'start', nodes: [node] })
    await namesDamage(fixture, node, damage)
    return done
  }
}))

/**
 * One node slept through acknowledged sends, one was damaged, and these two start first, without the one that has everything. Right is
 * to wait for it where the damage concerns what the sleeper lacks; wrong is to elect and lose it.
 */
const hardCases: Fault[] = ([...DAMAGE_KINDS, 'kill'] as const).map(damage => ({
  name: `hard-${damage}`,
  ownOnly: damage !== 'kill' && OWN_FILES.includes(damage),
  async run(fixture, began) {
    const [sleeper, damaged, complete] = fixture.random.shuffled(BROKERS) as [
      string,
      string,
      string
    ]
    began(sleeper, damaged)
    await fixture.agent({ op: 'kill', nodes: [sleeper] })
    await fixture.furtherSends(SLEPT_SENDS)
    await fixture.health.namesAbsent(sleeper)
    await fixture.agent({ op: 'kill', nodes: [damaged, complete] })
    const seed = fixture.random.below(2 ** 31)
    const done =
      damage === 'kill'
        ? 'not damaged'
        : await fixture.agent<string>({ op: 'damage', node: damaged, damage, seed })
    const before = (await fixture.counts()).acknowledged
    await fixture.agent({ op: 'start', nodes: [sleeper, damaged] })
    await pause(fixture.watchMs)
    const served = (await fixture.counts()).acknowledged > before
    await fixture.agent({ op: 'start', nodes: [complete] })
    if (damage !== 'kill') await namesDamage(fixture, damaged, damage)
    return `${sleeper} slept; ${damaged}: ${done}; the two ${served ? 'served' : 'waited'}`
  }
}))

export const FAULTS: readonly Fault[] = [
  ...kills,
  ...nameServers,
  ...links,
  ...insides,
  ...diskFaults,
  ...damageFaults,
  ...hardCases,
  ...bucketFaults
]
