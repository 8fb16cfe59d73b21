import { forEachConcurrently } from '../../platform/index.ts'
import { MessageProperty, type StoredMessage } from '../../protocol/index.ts'
import { findTimers, type Store, type TimerRef } from '../../store/index.ts'
import { StoredMessageView } from '../../store/parts.ts'
import { loggedTimer, type TimerOutcomes } from '../files/loggedTimers.ts'
import { SLOT_MS_MAX } from '../files/sourceTimer.ts'

const TIMERS_PER_READ = 1_000
const UNREADABLE = 'a timer message cannot be read now'
export const UNIQUE_KEY_NAME: Buffer = Buffer.from(MessageProperty.UNIQ_KEY)

/** Resolves to the store's pending timers that a batch of the master's outcomes ends. */
export async function endedTimers(
  store: Store,
  outcomes: TimerOutcomes
): Promise<Record<'done' | 'rolled', TimerRef[]>> {
  const { lookups } = store
  const ended = { done: [] as TimerRef[], rolled: [] as TimerRef[] }
  const judged = new Set<number>()
  const view = new StoredMessageView()
  const judge = ({ dueMs, position }: TimerRef, bytes: Buffer): void => {
    if (judged.has(position)) return
    view.read(bytes, 0, bytes.length)
    const outcome = outcomes.take(loggedTimer(view))
    if (outcome === null) return
    judged.add(position)
    ended[outcome].push({ dueMs, position })
  }
  await forEachConcurrently(outcomes.named.values(), async ({ topic, key, slotMs }) => {
    const isInSlot = ({ properties }: StoredMessage): boolean =>
      Number(properties.get(MessageProperty.TIMER_OUT_MS)) === slotMs
    const found = await findTimers(lookups, topic, key, isInSlot)
    if (found === null) throw new Error(UNREADABLE)
    for (const timer of await lookups.pendingTimers(found)) judge(timer, await read(store, timer))
  })
  const slots = [...outcomes.slots].sort((a, b) => a - b)
  if (slots.length === 0) return ended
  const untilMs = Math.min(slots.at(-1)! + SLOT_MS_MAX, Number.MAX_SAFE_INTEGER - 1)
  for await (const [timer, bytes] of pendingTimers(store, untilMs, Math.min(slots[0]!, untilMs))) {
    judge(timer, bytes)
    if (outcomes.deliveries.size === 0) break
  }
  return ended
}

/** Returns the timer messages that are due from `fromMs` until `untilMs`, with their bytes. */
export async function* pendingTimers(
  store: Store,
  untilMs: number,
  fromMs = 0
): AsyncGenerator<[TimerRef, Buffer]> {
  for (let from = { dueMs: fromMs, position: 0 }; ; ) {
    const timers = await store.lookups.timers(from, untilMs, TIMERS_PER_READ)
    for (const timer of timers) yield [timer, await read(store, timer)]
    const last = timers.at(-1)
    if (last === undefined) return
    from = { dueMs: last.dueMs, position: last.position + 1 }
  }
}

async function read({ lookups }: Store, { position }: TimerRef): Promise<Buffer> {
  const bytes = await lookups.messageAt(position)
  if (bytes === null) throw new Error(UNREADABLE)
  return bytes
}
