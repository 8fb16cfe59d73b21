import { causeOfFailure, FREE_INODES_MIN } from '../../../raft/index.ts'
import { HASH_ROUND, type Store } from '../../../store/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import { featureLevelText } from '../../core/fullDisk.ts'

/** Returns whether the disk lacks space. The Raft node counts as full in any other shortage too. */
export function isFull(store: Store): boolean {
  const { members, selfId } = store.raft.status()
  if (store.diskUsage.isFull) return true
  if (members.find(({ id }) => id === selfId)?.diskFull !== true) return false
  const error = store.runtime().writeErrors.log as NodeJS.ErrnoException | null
  return (
    error === null || (error.code === 'ENOSPC' && store.diskUsage.freeInodes >= FREE_INODES_MIN)
  )
}

/** The conditions of failing writes, and of a damaged state. */
export const storageConditions = [
  {
    code: 'LMQ4080',
    name: 'writesFail',
    severity: 'critical',
    says: 'Writes to the store fail',
    find: ({ store }: ClusterContext) =>
      Object.entries(store.runtime().writeErrors)
        .filter(([, error]) => error !== null)
        .map(([part, error]) => `${part}: ${causeOfFailure(error, store.diskUsage.freeInodes)}`)
        .join(', ') || null
  },
  {
    code: 'LMQ4081',
    name: 'inodesRunOut',
    severity: 'warning',
    says: 'The disk is running out of inodes',
    find: ({ store: { diskUsage } }: ClusterContext) =>
      diskUsage.freeInodes < FREE_INODES_MIN ? `${diskUsage.freeInodes} are free` : null
  },
  {
    code: 'LMQ4082',
    name: 'stateDamaged',
    severity: 'critical',
    says: 'The state is damaged, and its repair waits for another leader',
    find: ({ store }: ClusterContext) => store.integrity.damage
  },
  {
    code: 'LMQ4083',
    name: 'statesDiffer',
    severity: 'warning',
    says: 'The states of members differ',
    ofGroup: true,
    find({ store }: ClusterContext) {
      const round = HASH_ROUND.get(store.tables, '')
      const { members } = store.raft.status()
      const differing = (round?.result ?? round)?.differing ?? []
      // A single member never compares again.
      return members.length > 1 ? differing.join(', ') || null : null
    }
  }
] as const

/** The conditions for unfinished work that retention keeps. */
export const unfinishedConditions = [
  {
    code: 'LMQ4090',
    name: 'backlogHoldsLog',
    severity: 'warning',
    says: 'A backlog has outlived the retention time, or occupies half of the disks',
    ofGroup: true,
    find: ({ store, term }: ClusterContext) =>
      term.isActive ? store.retention.backlogs.holding : null
  },
  {
    code: 'LMQ4091',
    name: 'backlogFillsDisk',
    severity: 'critical',
    says: 'A backlog fills the disks, so sends will be rejected',
    ofGroup: true,
    find({ store, term }: ClusterContext) {
      const { blocking } = store.retention.backlogs
      return term.isActive && blocking !== null ? blocking + featureLevelText(store) : null
    }
  },
  {
    code: 'LMQ4093',
    name: 'backlogAtRisk',
    severity: 'critical',
    says: 'Full disks will delete the backlog of a reader that has left',
    ofGroup: true,
    find: ({ store, term }: ClusterContext) =>
      term.isActive ? store.retention.backlogs.atRisk : null
  }
] as const
