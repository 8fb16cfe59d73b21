/** Faults and checks for the files of moved messages. */
import { crc32 } from 'node:zlib'
import type { Broker } from '../../../src/broker/index.ts'
import type { Store } from '../../../src/store/index.ts'
import { parseMovedName } from '../../../src/store/moved/movedFile.ts'
import type { MemoryDisk } from '../../helpers/memoryDisk.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { type Machine, MOVED_DIRECTORY } from './machine.ts'
import type { Scheduler } from './scheduler.ts'
import { Waits } from './waits.ts'

/** A move has about this many disk operations, until its segment is deleted. */
const MOVE_OPERATIONS = 12
const RETRY_MS = 500

/** Returns the paths of a member's finished files. */
export function movedPaths(disk: MemoryDisk): string[] {
  const isMoved = (path: string): boolean =>
    path.startsWith(MOVED_DIRECTORY) && parseMovedName(path.slice(MOVED_DIRECTORY.length)) !== null
  return disk.paths().filter(isMoved)
}

/** Calls `strike` once, at a random point of the machine's next move or rewrite. */
export function duringNextMove(machine: Machine, random: SeededRandom, strike: () => void): void {
  const { diskMs, syncMs } = machine.settings
  const delayMs = random.between(0, MOVE_OPERATIONS * diskMs + 4 * syncMs)
  machine.onMove = () => {
    machine.onMove = null
    machine.scheduler.after(delayMs, null, 'sim', strike)
  }
}

/**
 * Waits until all members of a group can read the same moved messages. Their files may differ, so
 * this compares the messages. A read also makes a member find and repair damage.
 */
export async function compareKept(
  scheduler: Scheduler,
  running: Iterable<readonly [Machine, Broker]>
): Promise<void> {
  const difference = async (): Promise<string | null> => {
    const leader = [...running].find(([, { term }]) => term.isActive)?.[1]
    if (leader === undefined) return 'no member leads'
    const ids = leader.store.raft.status().members.map(({ id }) => id)
    const lists: Set<string>[] = []
    for (const [{ name }, { store }] of running)
      if (ids.includes(name)) lists.push(new Set(await keptOf(store)))
    const all = lists.flatMap(lines => [...lines])
    return all.find(line => lists.some(lines => !lines.has(line))) ?? null
  }
  let problem: string | null = null
  const agree = async (): Promise<boolean> => {
    problem = await difference().catch(String)
    if (problem !== null) await scheduler.delay(RETRY_MS)
    return problem === null
  }
  await new Waits(scheduler).until('all members have the moved messages', agree, () => `${problem}`)
}

/** Resolves to a line for each message that a queue has before the start of the log. */
async function keptOf({ tables, queues, lookups }: Store): Promise<string[]> {
  const lines: string[] = []
  for (const topic of [...tables.kept.starts.keys()].filter(name => tables.topics.has(name)))
    for (const queueId of queues.queueIds(topic)) {
      const from = queues.minOffset(topic, queueId)
      const count = queues.count(topic, queueId, from)
      for (let at = 0; at < count; at++) {
        const offset = queues.advance(topic, queueId, from, at)
        const unit = await lookups.unit(topic, queueId, offset)
        if (unit !== null && unit.physicalOffset >= tables.trim.position) break
        const bytes = unit === null ? null : await lookups.messageAt(unit.physicalOffset)
        if (bytes === null) throw new Error(`${topic}/${queueId}@${offset} is missing`)
        lines.push(`${topic}/${queueId}@${offset} with checksum ${crc32(bytes)}`)
      }
    }
  return lines
}
