import { ensureKeys, type MigrationContext } from '../../broker/index.ts'
import type { StepOptions } from '../../protocol/index.ts'
import { compareAccess } from '../access/compareAccess.ts'
import { compareAccounts } from '../live/accounts.ts'
import type { Follower } from '../live/follower.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import { compareMessages } from './compareMessages.ts'
import { compareState, LIGHT_NOTE } from './compareState.ts'
import { Findings } from './findings.ts'
import { OtherMembers } from './members.ts'
import { queuedSnapshot, remoteReader, remoteSnapshot, storeSnapshot } from './side.ts'

/** Reports what a step is doing. Throws to end it. */
export type StepProgress = (text: string, done?: number, total?: number) => void

/**
 * Compares a running master with each member's copy. It reads both by queue, as clients do, and so
 * does not depend on how the copy has read the master's log.
 */
export async function verifyCopy(
  broker: MigrationContext,
  o: { master: RemoteBroker; follower: Follower; progress: StepProgress } & StepOptions
): Promise<Findings> {
  const { store, config, platform, address: target } = broker
  const { master, follower, depth, progress } = o
  const timeMs = platform.clock.wallMs()
  const findings = new Findings({ source: master.address, target, timeMs, depth })
  findings.isForced = o.force
  // Members need the key for requests to each other, and otherwise get it only at the cutover.
  await ensureKeys(broker.term, broker.secrets, platform.random)
  progress('comparing topics, groups, offsets and queues')
  const before = await remoteSnapshot(master, store)
  const copy = await follower.catchUp()
  const own = storeSnapshot(store, config.settings.delayLevelsMs.length)
  copy.pending.report(findings)
  const others = new OtherMembers(broker, findings, progress)
  await others.read()
  await master.awaitDispatched(copy.position, platform.clock)
  const after = await queuedSnapshot(master, broker, await master.settings())
  const spans = compareState({ before, target: own, after }, findings)
  await compareAccounts(broker, master, findings)
  await compareAccess(broker, master, findings)
  others.compare({ before, after })
  if (store.tables.light.count > 0) findings.omit(LIGHT_NOTE)
  await compareMessages(spans, {
    source: remoteReader(master, before),
    target: others.reader(),
    depth,
    findings,
    progress: (done, total) => progress('comparing messages', done, total)
  })
  return findings
}
