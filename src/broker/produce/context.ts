import type { MetadataContext } from '../metadata/context.ts'

/** What checks and stores new messages. */
export type ProduceContext = MetadataContext
