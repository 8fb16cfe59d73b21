import { join } from 'node:path'
import type { Disk, Logger, Platform } from '../../../platform/index.ts'
import type { Settings } from '../../config/index.ts'

/** Names the directory that takes the store at the next start. */
const MARK = 'aheadOfMaster'
/** Parts of a store. The log is last, so that an interrupted move goes on. */
const PARTS = ['state', 'consumequeue', 'index', 'raft']

/**
 * Notes that this slave's log contradicts its master's: the master has lost messages, as after a
 * power failure with ASYNC_FLUSH, and has stored others in their place.
 */
export async function noteAhead(
  { rootDirectory }: Settings,
  { disk, clock }: Platform
): Promise<void> {
  const name = `ahead-${Math.floor(clock.wallMs())}`
  await disk.writeFileAtomic(join(rootDirectory, MARK), Buffer.from(name))
}

/**
 * Puts the store of such a slave aside before it is opened, so that the slave copies its master
 * anew. RocketMQ's slaves append to what they have.
 */
export async function setAside(
  { rootDirectory, part, brokerName }: Settings,
  disk: Disk,
  logger: Logger
): Promise<void> {
  const mark = join(rootDirectory, MARK)
  if (part !== 'slave' || !(await disk.exists(mark))) return
  const aside = join(rootDirectory, (await disk.readFile(mark)).toString())
  await moveStore(disk, rootDirectory, aside)
  await disk.remove(mark)
  logger.warn(
    'This slave has messages that its master has lost, and copies the master anew. Delete the old store when nobody misses them',
    { brokerName, oldStore: aside }
  )
}

/** Moves a closed store into the directory `aside`. May be repeated after an interruption. */
export async function moveStore(disk: Disk, rootDirectory: string, aside: string): Promise<void> {
  await disk.makeDirectory(aside)
  for (const name of PARTS) {
    const from = join(rootDirectory, name)
    if (await disk.exists(from)) await disk.rename(from, join(aside, name))
  }
  await disk.syncDirectory(aside)
  await disk.syncDirectory(rootDirectory)
}
