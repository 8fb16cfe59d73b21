/** Finds the code that a leader runs for a plain send and a plain pull, by V8's precise coverage. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { Session } from 'node:inspector'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Broker } from '../../../src/broker/index.ts'

export const REQUESTS = 300
const SOURCES = new URL('../../../src/', import.meta.url).href

/** Calls by `file function`, where the file is below `src`. */
export type Calls = Map<string, number>
export type Load = 'idle' | 'send' | 'pull'

/** What the followers and the client, which have a process of their own, are told. */
export type Order =
  | { readonly root: string; readonly ports: readonly number[] }
  | { readonly load: Load; readonly address: string }

/** Resolves to the functions that run under each load, but not while the leader is idle. */
export async function measure(): Promise<Record<'send' | 'pull', Calls>> {
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  // Code that is loaded earlier would not be counted.
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  const { startMember, memberPorts } = await import('./member.ts')
  const root = mkdtempSync(join(tmpdir(), 'ledgermq-core-path-'))
  const others = fork(new URL('./others.js', import.meta.url))
  const order = async (what: Order): Promise<void> => {
    others.send(what)
    const [problem] = await once(others, 'message')
    if (problem !== '') throw new Error(problem)
  }
  let leader: Broker | undefined
  try {
    const ports = await memberPorts()
    await order({ root, ports })
    leader = await startMember(root, ports, 0)
    const { address, topics } = leader
    while (!leader.term.isActive || topics.find('TBW102') === undefined) await setTimeout(50)
    const run = async (load: Load): Promise<{ calls: Calls; ms: number }> => {
      take(session)
      const startMs = performance.now()
      await order({ load, address })
      return { ms: performance.now() - startMs, calls: take(session) }
    }
    // The first requests create the topic, the group and the queue's files.
    await run('send')
    await run('pull')
    const idle = await run('idle')
    const beyondIdle = async (load: Load): Promise<Calls> => {
      const { calls, ms } = await run(load)
      // On a slow machine the load outlasts the idle run, which then does not bound periodic calls.
      const isBusy = ([name, count]: [string, number]): boolean =>
        !idle.calls.has(name) || (ms <= idle.ms && count >= REQUESTS + idle.calls.get(name)!)
      return new Map([...calls].filter(isBusy))
    }
    return { send: await beyondIdle('send'), pull: await beyondIdle('pull') }
  } finally {
    others.kill('SIGKILL')
    // The second call ends the wait for another leader.
    await Promise.all([once(others, 'exit'), leader?.stop(), leader?.stop()])
    rmSync(root, { recursive: true })
  }
}

/** Returns the calls since the last `take`. */
function take(session: Session): Calls {
  const calls: Calls = new Map()
  // A session of the same thread calls back synchronously.
  session.post('Profiler.takePreciseCoverage', (error, coverage) => {
    if (error !== null) throw error
    for (const { url, functions } of coverage.result)
      for (const { functionName, ranges } of url.startsWith(SOURCES) ? functions : []) {
        const { count, startOffset } = ranges[0]!
        const file = url.slice(SOURCES.length).replace(/\.js$/, '.ts')
        if (count > 0) calls.set(`${file} ${functionName || 'anonymous'}@${startOffset}`, count)
      }
  })
  return calls
}

/** Returns the files with a function that ran at least so often. */
export function filesOf(calls: Calls, callsMin = REQUESTS / 2): string[] {
  const names = [...calls].flatMap(([name, count]) => (count >= callsMin ? name : []))
  return [...new Set(names.map(name => name.split(' ')[0]!))].sort((a, b) => a.localeCompare(b))
}
