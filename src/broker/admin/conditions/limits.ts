import type { ClusterContext } from '../../cluster/context.ts'

/** Shows the limits at which clients get no error too, such as that of popped batches. */
export const limitReached = {
  code: 'LMQ4049',
  name: 'limitReached',
  severity: 'warning',
  says: 'A shared limit rejects or holds requests',
  find: ({ limits }: ClusterContext) =>
    limits.all.flatMap(({ problem }) => problem ?? []).join(', ') || null
} as const
