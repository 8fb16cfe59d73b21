import type { ClusterContext } from '../../cluster/context.ts'
import { DeadLetterKeeper } from '../relocation/index.ts'

/** The conditions for unfinished work that retention keeps. */
export const unfinishedConditions = [
  {
    code: 'LMQ4090',
    name: 'backlogHoldsLog',
    severity: 'warning',
    says: "A consumer group's backlog has outlived the retention time, or spans half of the disks",
    ofGroup: true,
    find: ({ store, term }: ClusterContext) =>
      term.isActive ? store.retention.backlogs.holding : null
  },
  {
    code: 'LMQ4091',
    name: 'backlogFillsDisk',
    severity: 'critical',
    says: 'The backlog of a protected consumer group fills the disks, so sends will be rejected',
    ofGroup: true,
    find: ({ store, term }: ClusterContext) =>
      term.isActive ? store.retention.backlogs.blocking : null
  },
  {
    code: 'LMQ4093',
    name: 'backlogAtRisk',
    severity: 'critical',
    says: "Full disks will delete a consumer group's backlog",
    ofGroup: true,
    find: ({ store, term }: ClusterContext) =>
      term.isActive ? store.retention.backlogs.atRisk : null
  },
  {
    code: 'LMQ4092',
    name: 'deadLettersNearLimit',
    severity: 'warning',
    says: 'Unresolved dead letters and abandoned transactions have nearly reached their limit',
    ofGroup: true,
    find: ({ term }: ClusterContext) => term.find(DeadLetterKeeper)?.warning ?? null
  }
] as const
