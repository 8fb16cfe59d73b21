import type { ProduceContext } from '../../produce/context.ts'

/** The services that deliver messages at a later time. */
export type ScheduleContext = ProduceContext
