import { SLOW_MS } from '../../../protocol/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'

/** Details of the conditions that name the slow part of a group; null if there is none. */

/** Fewer stalls in a minute are not reported. */
const STALLS_MIN = 3
/** Utilization of the event loop over a minute from which requests queue up. */
const SATURATED_UTILIZATION = 0.9

export function slowDisk({ store }: ClusterContext): string | null {
  const { selfId, sustainedSyncMs } = store.raft.status()
  return sustainedSyncMs >= SLOW_MS ? `${selfId} needs ${sustainedSyncMs} ms for a sync` : null
}

/** Ignores slaves, which may be far away by design, and voters that do not respond at all. */
export function slowLinks({ store }: ClusterContext): string | null {
  const { selfId, members } = store.raft.status()
  const texts = members
    .filter(
      ({ role, active, roundTripMs }) => role === 'voter' && active && (roundTripMs ?? 0) >= SLOW_MS
    )
    .map(({ id, roundTripMs }) => `${selfId} to ${id}: ${roundTripMs} ms for a round trip`)
  return texts.join('; ') || null
}

export function recurringStalls({ store, member }: ClusterContext): string | null {
  const recentMs = member.stalls.recentMs()
  if (recentMs.length < STALLS_MIN) return null
  const longest = (Math.max(...recentMs) / 1000).toFixed(1)
  return `${store.raft.status().selfId} stalled ${recentMs.length} times in a minute, for up to ${longest} s`
}

export function failingPreferredLeader({ store, config }: ClusterContext): string | null {
  const { role, selfId, members } = store.raft.status()
  if (role !== 'leader') return null
  const texts = members
    .filter(({ id, priority }) => priority > 0 || id === config.settings.preferredLeaderId)
    .filter(({ id, backoffMs }) => id !== selfId && backoffMs > 0)
    .map(({ id, backoffMs }) => `${id} may lead again in ${Math.ceil(backoffMs / 1000)} s`)
  return texts.join('; ') || null
}

export function saturatedLeader({ store, term, rates }: ClusterContext): string | null {
  const [, utilization] = rates.utilization()
  if (!term.isActive || !rates.coversMinute || utilization < SATURATED_UTILIZATION) return null
  return `${store.raft.status().selfId} was busy for ${Math.round(utilization * 100)} % of the last minute`
}
