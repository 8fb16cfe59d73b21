/** Writes off applied entries that no member and no bucket has any more (R-D15). */

import { getOrInsert, reasonOf } from '../../platform/index.ts'
import { compareText, RequestCode, ResponseCode, requestOf } from '../../protocol/index.ts'
import type { LostRange } from '../../raft/index.ts'
import { CLUSTER, type Loss } from '../../store/index.ts'
import type { ClusterContext } from '../cluster/context.ts'

/** A member reads the ranges from its disk. If it takes longer, nothing is written off. */
const MEMBER_TIMEOUT_MS = 120_000

interface Outcome {
  readonly refusal: string | null
  readonly text: string
}

/** Rejects if the term ends, or the bucket does not respond. */
export function writeOff(broker: ClusterContext, isDryRun: boolean): Promise<Outcome> {
  const { store, term, logger } = broker
  const { writeOffs } = store
  return writeOffs.mutex.run(async () => {
    await term.barrier(CLUSTER)
    let ranges = await writeOffs.find()
    if (ranges.length === 0) return { refusal: null, text: 'no entry is known to be lost' }
    const { members, selfId, configurationVersion } = store.raft.status()
    for (const { id, connected, brokerAddress } of members) {
      if (id === selfId) continue
      try {
        // The Raft connection proves that the process at this address has the member's disk.
        if (!connected && !members.some(other => other.id === id && other.connected))
          throw new Error('it is not connected')
        ranges = await lackingAt(broker, brokerAddress, ranges)
      } catch (error) {
        const text = `${id} may still have the entries (${reasonOf(error)}): start it, or remove it with mqadmin raftRemoveMember`
        return { refusal: 'memberUnknown', text }
      }
      if (ranges.length === 0)
        return { refusal: 'repairable', text: `${id} has the entries: wait for their repair` }
    }
    const { command, messages, losses, uncounted } = await writeOffs.plan(ranges)
    if (store.raft.status().configurationVersion !== configurationVersion)
      return { refusal: 'memberUnknown', text: 'the members have changed: try again' }
    const entries = ranges
      .map(({ firstIndex, lastIndex }) => `${firstIndex} to ${lastIndex}`)
      .join(', ')
    if (!isDryRun) {
      await term.executeDeletion(command, CLUSTER, losses)
      logger.warn('LMQ2072: Wrote off entries that no member has', { entries })
      await writeOffs.replace()
    }
    const head = `${isDryRun ? 'would write' : 'wrote'} off entries ${entries}`
    const lines = [head, ...costLines(messages, losses)]
    for (const topic of uncounted)
      lines.push(`  ${topic}: an unknown number, because files of its queues are lost too`)
    return { refusal: null, text: lines.join('\n') }
  })
}

async function lackingAt(
  { members }: ClusterContext,
  address: string,
  ranges: readonly LostRange[]
): Promise<LostRange[]> {
  const request = requestOf(
    RequestCode.RAFT_LACKING_ENTRIES,
    {},
    Buffer.from(JSON.stringify(ranges))
  )
  const { code, remark, body } = await members.invoke(address, request, MEMBER_TIMEOUT_MS)
  if (code !== ResponseCode.SUCCESS) throw new Error(remark ?? `error ${code}`)
  return JSON.parse(String(body)) as LostRange[]
}

function costLines(messages: ReadonlyMap<string, number>, losses: readonly Loss[]): string[] {
  const byTopic = new Map<string, Loss[]>(Array.from(messages.keys(), topic => [topic, []]))
  for (const loss of losses) getOrInsert(byTopic, loss.topic, () => []).push(loss)
  return Array.from(byTopic, ([topic, some]) => {
    const unconsumed = some.reduce((sum, loss) => sum + loss.messages, 0)
    const groups = [...new Set(some.flatMap(loss => loss.groups))].join(', ') || 'any group'
    const line = `  ${topic}: ${messages.get(topic) ?? unconsumed} messages`
    return unconsumed === 0 ? line : `${line}, ${unconsumed} not consumed by ${groups}`
  }).sort(compareText)
}
