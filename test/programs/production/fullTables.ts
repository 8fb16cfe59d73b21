/**
 * Fills the tables of three real members with 512 MiB each, kills the leader, and restarts all.
 * Arguments: names of tables, or `together`. The default is each of these.
 */
import process from 'node:process'
import t from 'tap'
import { memberSettings, newDirectory, small, until } from '../../broker/helpers.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { linesOf } from '../../helpers/launcher.ts'
import { createCgroup, MemoryLimits, removeCgroup } from './memory.ts'
import { LimitedLauncher } from './servers.ts'
import { TABLE_NAMES, TABLE_SETTINGS, Tables } from './tables.ts'

const MEMORY_MIB = 512
/** Concurrent requests of a table by run, if not 32. A leader handles them in one tick. */
const CONCURRENT: Partial<Record<string, number>> = {
  groups: 128,
  offsets: 256,
  transactions: 256,
  pops: 256,
  together: 8
}
const SCALE = 8
const ELECTION_MS = 120_000

t.setTimeout(0)
for (const run of process.argv.length > 2 ? process.argv.slice(2) : [...TABLE_NAMES, 'together'])
  await t.test(`full tables survive a failover and a restart: ${run}`, { timeout: 0 }, async t => {
    const cgroup = createCgroup()
    const limits = new MemoryLimits(cgroup)
    const members = await memberSettings(3, { ...small, ...TABLE_SETTINGS })
    const ports = await freePorts(3)
    const ids = members.map((_, at) => `n${at}`)
    const launcher = new LimitedLauncher(newDirectory())
    let leader = -1
    launcher.limit = (id, start) => limits.start(id, MEMORY_MIB * 2 ** 20, start)
    launcher.onOutput = (id, text) => {
      if (text.includes('Leader is ready')) leader = ids.indexOf(id)
      for (const line of text.match(/^.*(LMQ3051|ERROR|leadership).*/gm) ?? []) t.comment(line)
    }
    const startAll = (): void => {
      for (const [at, id] of ids.entries()) {
        const env = { HOME: launcher.path(id), LEDGERMQ_MEMORY_MIB: String(MEMORY_MIB) }
        launcher.serve(id, 'mqbroker', linesOf({ ...members[at], listenPort: ports[at]! }), env)
      }
    }
    const kill = (...names: string[]): Promise<void> => {
      leader = -1
      return launcher.kill(...names)
    }
    const leaderAddress = async (): Promise<string> => {
      await until(() => leader >= 0, ELECTION_MS)
      return `127.0.0.1:${ports[leader]}`
    }
    t.teardown(async () => {
      await kill(...ids)
      if (cgroup !== null) await removeCgroup(cgroup)
    })
    startAll()
    const tables = new Tables(t, await leaderAddress(), SCALE)
    const names = TABLE_NAMES.filter(name => run === 'together' || run === name)
    t.ok(names.length > 0, 'the table is known')
    t.comment(JSON.stringify(await tables.fill(names, CONCURRENT[run])), limits.summary())
    await kill(ids[leader]!)
    await tables.consume(await leaderAddress())
    await kill(...ids)
    startAll()
    await tables.consume(await leaderAddress())
    await tables.verify()
    t.doesNotThrow(() => limits.check(), limits.summary())
  })
