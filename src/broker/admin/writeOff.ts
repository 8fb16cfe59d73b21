/** Writes off applied entries (R-D15) and moved messages (R-S7) that no member can read. */

import { getOrInsert, reasonOf } from '../../platform/index.ts'
import { compareText, RequestCode, ResponseCode, requestOf } from '../../protocol/index.ts'
import type { LostRange } from '../../raft/index.ts'
import { CLUSTER, type Loss } from '../../store/index.ts'
import type { ClusterContext } from '../cluster/context.ts'

/** A member reads the ranges from its disk. If it takes longer, nothing is written off. */
const MEMBER_TIMEOUT_MS = 120_000

type WriteOffPlan = Awaited<ReturnType<ClusterContext['store']['writeOffs']['plan']>>

interface Outcome {
  readonly refusal: string | null
  readonly text: string
}

/** Rejects if the term ends, or the bucket does not respond. */
export function writeOff(broker: ClusterContext, isDryRun: boolean): Promise<Outcome> {
  return broker.store.writeOffs.mutex.run(async () => {
    await broker.term.barrier(CLUSTER)
    const files = await writeOffFiles(broker, isDryRun)
    if (files !== null && files.refusal !== null) return files
    const entries = await writeOffEntries(broker, isDryRun)
    if (entries === null) return files ?? { refusal: null, text: 'no entry is known to be lost' }
    return files === null ? entries : { ...entries, text: `${files.text}\n${entries.text}` }
  })
}

/** Resolves to null if no file of moved messages is missing or damaged here. */
async function writeOffFiles(broker: ClusterContext, isDryRun: boolean): Promise<Outcome | null> {
  const { store, term, logger } = broker
  const lines: string[] = []
  for (const file of store.writeOffs.lackingFiles()) {
    const { configurationVersion } = store.raft.status()
    const commit = async ({ command, losses }: WriteOffPlan): Promise<void> => {
      if (store.raft.status().configurationVersion !== configurationVersion)
        throw new Error('the members have changed: try again')
      await term.executeDeletion(command, CLUSTER, losses)
      logger.warn('LMQ2072: Wrote off entries that no member has', { file: file.name })
    }
    const plan = await store.writeOffs.writeOffFile(file, isDryRun ? null : commit)
    if (plan instanceof Error) {
      lines.push(mayStillHave(plan.memberId, `the file ${file.name}`, plan))
      return { refusal: 'memberUnknown', text: lines.join('\n') }
    }
    const cost = costLines(plan)
    const head = `${isDryRun ? 'would write' : 'wrote'} off the unreadable parts of ${file.name}`
    lines.push(head, ...(cost.length > 0 ? cost : ['  no queue loses a message']))
  }
  return lines.length === 0 ? null : { refusal: null, text: lines.join('\n') }
}

/** Resolves to null if no entry is known to be lost. */
async function writeOffEntries(broker: ClusterContext, isDryRun: boolean): Promise<Outcome | null> {
  const { store, term, logger } = broker
  const { writeOffs } = store
  let ranges = await writeOffs.find()
  if (ranges.length === 0) return null
  const { members, selfId, configurationVersion } = store.raft.status()
  for (const { id, connected, brokerAddress } of members) {
    if (id === selfId) continue
    try {
      // The Raft connection proves that the process at this address has the member's disk.
      if (!connected && !members.some(other => other.id === id && other.connected))
        throw new Error('it is not connected')
      ranges = await lackingAt(broker, brokerAddress, ranges)
    } catch (error) {
      return { refusal: 'memberUnknown', text: mayStillHave(id, 'the entries', error) }
    }
    if (ranges.length === 0)
      return { refusal: 'repairable', text: `${id} has the entries: wait for their repair` }
  }
  const plan = await writeOffs.plan(ranges)
  if (store.raft.status().configurationVersion !== configurationVersion)
    return { refusal: 'memberUnknown', text: 'the members have changed: try again' }
  const entries = ranges
    .map(({ firstIndex, lastIndex }) => `${firstIndex} to ${lastIndex}`)
    .join(', ')
  if (!isDryRun) {
    await term.executeDeletion(plan.command, CLUSTER, plan.losses)
    logger.warn('LMQ2072: Wrote off entries that no member has', { entries })
    await writeOffs.replace()
  }
  const head = `${isDryRun ? 'would write' : 'wrote'} off entries ${entries}`
  return { refusal: null, text: [head, ...costLines(plan)].join('\n') }
}

function mayStillHave(id: string, what: string, error: unknown): string {
  return `${id} may still have ${what} (${reasonOf(error)}): start it, or remove it with mqadmin raftRemoveMember`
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

function costLines({ messages, losses, uncounted }: WriteOffPlan): string[] {
  const byTopic = new Map<string, Loss[]>(Array.from(messages.keys(), topic => [topic, []]))
  for (const loss of losses) getOrInsert(byTopic, loss.topic, () => []).push(loss)
  const counted = Array.from(byTopic, ([topic, some]) => {
    const unconsumed = some.reduce((sum, loss) => sum + loss.messages, 0)
    const groups = [...new Set(some.flatMap(loss => loss.groups))].join(', ') || 'any group'
    const line = `  ${topic}: ${messages.get(topic) ?? unconsumed} messages`
    return unconsumed === 0 ? line : `${line}, ${unconsumed} not consumed by ${groups}`
  }).sort(compareText)
  const unknown = Array.from(
    uncounted,
    topic => `  ${topic}: an unknown number, because files of its queues are lost too`
  )
  return [...counted, ...unknown]
}
