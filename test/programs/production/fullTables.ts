/**
 * Fills the tables of three real members with 512 MiB each, kills the leader, and restarts all.
 * Arguments: names of tables, or `together`. The default is each of these.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { memberSettings, small, until } from '../../broker/helpers.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { createCgroup, MemoryLimits, removeCgroup } from './memory.ts'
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
    const running = new Map<number, ChildProcess>()
    let leader = -1
    const start = (at: number): void => {
      const home = `${members[at]!['storePathRootDir']}-home`
      const lines = Object.entries({ ...members[at], listenPort: ports[at] }).map(pair =>
        pair.join('=')
      )
      mkdirSync(home, { recursive: true })
      writeFileSync(`${home}/broker.conf`, lines.join('\n'))
      const env = { ...process.env, HOME: home, LEDGERMQ_MEMORY_MIB: String(MEMORY_MIB) }
      const child = limits.start(`n${at}`, MEMORY_MIB * 2 ** 20, prefix =>
        spawn('env', [...prefix, 'bin/mqbroker', '-c', `${home}/broker.conf`], {
          env,
          detached: true
        })
      )
      for (const stream of [child.stdout!, child.stderr!])
        stream.on('data', (text: Buffer) => {
          if (text.includes('Leader is ready')) leader = at
          for (const line of String(text).match(/^.*(LMQ3051|ERROR|leadership).*/gm) ?? [])
            t.comment(line)
        })
      running.set(
        at,
        child.once('exit', () => running.delete(at))
      )
    }
    const kill = async (...ids: number[]): Promise<void> => {
      const children = ids.map(at => running.get(at)!)
      leader = -1
      for (const { pid } of children) process.kill(-pid!, 'SIGKILL')
      await Promise.all(children.map(child => once(child, 'close')))
    }
    const leaderAddress = async (): Promise<string> => {
      await until(() => leader >= 0, ELECTION_MS)
      return `127.0.0.1:${ports[leader]}`
    }
    const stop = (): void => void kill(...running.keys())
    process.once('exit', stop)
    t.teardown(async () => {
      process.off('exit', stop)
      await kill(...running.keys())
      if (cgroup !== null) await removeCgroup(cgroup)
    })
    for (const at of members.keys()) start(at)
    const tables = new Tables(t, await leaderAddress(), SCALE)
    const names = TABLE_NAMES.filter(name => run === 'together' || run === name)
    t.ok(names.length > 0, 'the table is known')
    t.comment(JSON.stringify(await tables.fill(names, CONCURRENT[run])), limits.summary())
    await kill(leader)
    await tables.consume(await leaderAddress())
    await kill(...running.keys())
    for (const at of members.keys()) start(at)
    await tables.consume(await leaderAddress())
    await tables.verify()
    t.doesNotThrow(() => limits.check(), limits.summary())
  })
