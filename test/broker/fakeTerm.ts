import { LeaderTerm } from '../../src/broker/core/leaderTerm.ts'
import type { Clock } from '../../src/platform/index.ts'
import type { WritableStore } from '../../src/store/index.ts'

/** Ends the term of a hand-made broker, if it has one, and begins the next. */
export function nextTerm(fake: object): LeaderTerm {
  const broker = fake as { store: WritableStore; platform: { clock: Clock }; term?: LeaderTerm }
  broker.term?.end()
  if (broker.store.ready === undefined) Object.assign(broker.store, { ready: true })
  broker.term = new LeaderTerm(broker.store, broker.platform.clock)
  return broker.term
}
