import type { ProduceContext } from '../produce/context.ts'

/** What delivers messages at a later time. */
export type ScheduleContext = ProduceContext
