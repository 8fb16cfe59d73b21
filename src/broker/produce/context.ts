import type { MetadataContext } from '../metadata/context.ts'

/** Turns light queues on. */
export interface LightSwitch {
  /**
   * Resolves when the group uses light queues. Rejects with LimitReachedError while a member runs a
   * version that does not know them, else as `Store.execute`. Leader only.
   */
  begin(): Promise<void>
}

/** What checks and stores new messages. */
export interface ProduceContext extends MetadataContext {
  readonly lite: LightSwitch
}
