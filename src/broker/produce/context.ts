import type { MetadataContext } from '../metadata/context.ts'

/** The services that validate and store new messages. */
export type ProduceContext = MetadataContext
