/**
 * Compares the cost of each kind of message on a full cluster with that on an empty one:
 *
 *   node build/bench/scenarios/stored.js [--backlog 10000000] [--timers 1000000] [--topics 10000]
 *     [--members 3] [--messages 20000] [--rounds 5] [--kinds plain,delayed] [--directory DIR]
 *
 * Both clusters run side by side and take turns. A first round warms them up. With `--directory`,
 * the full one is kept there, and later runs do not fill it again; `--rounds 0` only fills it.
 * Uses PORT_OFFSET (default 5000). Linux only.
 */
import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import * as client from '../../src/client/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { Brokers } from '../brokers.ts'
import { rested } from '../harness/processes.ts'
import { type Target, until } from '../harness/system.ts'
import { Filler } from '../loads/fill.ts'
import { KINDS, type Kind, type KindReport, measureKind } from '../loads/kindLoad.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    backlog: { type: 'string', default: '10000000' },
    timers: { type: 'string', default: '1000000' },
    topics: { type: 'string', default: '10000' },
    members: { type: 'string', default: '3' },
    messages: { type: 'string', default: '20000' },
    rounds: { type: 'string', default: '5' },
    kinds: { type: 'string' },
    directory: { type: 'string' }
  }
})
const START_TIMEOUT_MS = 600_000
const RESTART_CHECKS = 2
const FULL_OFFSET = 100
const { directory } = options
const kinds = KINDS.filter(({ name }) => options.kinds?.split(',').includes(name) ?? true)
const rounds = Number(options.rounds)
const members = options.members === '1' ? 1 : 3
const plan = { members, settings: { maxTopics: '1000000' } } as const

type Pair = Record<'empty' | 'full', KindReport>

async function targetOf(brokers: Brokers): Promise<Target> {
  const leader = await until(START_TIMEOUT_MS, () => brokers.findLeader())
  const pid = (after: number): number => Number(brokers.pid((leader + after) % members))
  const address = brokers.addresses[leader]!
  // A single member stands in for its follower.
  return { nameServer: brokers.namesrv, address, leaderPid: pid(0), followerPids: [pid(1)] }
}

async function fill({ address, leaderPid }: Target): Promise<void> {
  const mark = directory === undefined ? null : join(directory, 'filled')
  // A broker measures its files after a start, and may have to recover them.
  if (mark !== null && existsSync(mark)) return await rested(String(leaderPid), RESTART_CHECKS)
  const { clock, network } = createRealPlatform()
  const remoting = new RemotingClient({ clock, network, logger: silentLogger })
  try {
    const filler = new Filler(remoting, address, Number(options.topics))
    await filler.createTopics()
    await filler.sendMessages(Number(options.backlog))
    await filler.sendTimers(Number(options.timers))
  } finally {
    await remoting.close()
  }
  await rested(String(leaderPid))
  if (mark !== null) await writeFile(mark, '')
}

async function measure(empty: Brokers, full: Brokers, kind: Kind): Promise<Pair> {
  const on = async (brokers: Brokers): Promise<KindReport> =>
    await measureKind(client, await targetOf(brokers), kind, Number(options.messages))
  return { empty: await on(empty), full: await on(full) }
}

function rowOf({ name }: Kind, pairs: readonly Pair[]): string {
  const cells = (['leaderUs', 'messagesPerSecond'] as const).flatMap(figure => [
    median(pairs.map(({ empty }) => empty[figure])).toFixed(0),
    median(pairs.map(({ full }) => full[figure])).toFixed(0),
    median(pairs.map(({ empty, full }) => full[figure] / empty[figure])).toFixed(2)
  ])
  return `| ${name} | ${cells.join(' | ')} |\n`
}

async function compare(full: Brokers): Promise<void> {
  const empty = await Brokers.start({ ...plan, name: 'empty' })
  try {
    process.stdout.write(
      "| kind | leader's µs, empty | full | ratio | messages/s, empty | full | ratio |\n" +
        '|---|---|---|---|---|---|---|\n'
    )
    for (const kind of kinds) {
      const pairs: Pair[] = []
      while (pairs.length <= rounds) pairs.push(await measure(empty, full, kind))
      process.stdout.write(rowOf(kind, pairs.slice(1)))
    }
  } finally {
    await empty.end()
  }
}

if (directory !== undefined) await mkdir(directory, { recursive: true })
const kept = directory === undefined ? {} : { directory }
const full = await Brokers.start({ ...plan, ...kept, name: 'stored', offset: FULL_OFFSET })
try {
  await fill(await targetOf(full))
  if (rounds > 0) await compare(full)
  // After a kill, the next run would start with a recovery.
  if (directory !== undefined)
    await Promise.all(full.addresses.map((_, member) => full.endMember(member, 'SIGTERM')))
} finally {
  await full.end()
}
