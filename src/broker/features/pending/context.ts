import type { ForwardingContext } from '../forwarding/context.ts'

/** The services that deliver messages at a later time. */
export type ScheduleContext = ForwardingContext
