import type { Both, View } from '../comparison.ts'
import { ALL, type Filter } from '../contents.ts'
import type { Environment } from '../environment.ts'
import type { CallOptions, Fields } from '../session.ts'

export const Pull = { commit: 1, suspend: 2, subscription: 4, lite: 16 } as const

export function pullFields(consumerGroup: string, filter: Filter, more: Fields): Fields {
  return {
    consumerGroup,
    maxMsgNums: 32,
    sysFlag: Pull.subscription,
    commitOffset: 0,
    suspendTimeoutMillis: 0,
    subscription: filter.expression,
    subVersion: 0,
    expressionType: filter.type,
    ...more
  }
}

/** Reads without a filter, as the first group, which is never reset. */
export async function pullFrom(
  environment: Environment,
  topic: string,
  queueId: number,
  queueOffset: number,
  options?: CallOptions
): Promise<Both<View>> {
  await environment.dispatched()
  const fields = pullFields(environment.groups[0]!, ALL, { topic, queueId, queueOffset })
  return environment.session.read('PULL_MESSAGE', fields, options)
}
