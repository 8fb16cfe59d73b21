import { pause } from '../../../platform/index.ts'
import {
  meanSize,
  type PinnedMessages,
  RELOCATION_PAUSE_MS,
  SIZE_SAMPLES
} from '../../core/pinned.ts'
import type { ScheduleContext } from '../context.ts'
import type { TimerService } from './timerService.ts'

/** Maximum number of timer messages per lookup. */
const TIMERS_MAX = 16_384

/** Pins timer messages. Each copy is stored in the entry that marks the original as done. */
export function pinnedTimers(
  { store, platform }: ScheduleContext,
  service: TimerService
): PinnedMessages {
  return {
    name: 'timed',
    async bytes() {
      const { count } = store.tables.timers
      const first = { dueMs: 0, position: 0 }
      const samples = await store.lookups.timers(first, Number.MAX_SAFE_INTEGER - 1, SIZE_SAMPLES)
      const positions = samples.map(({ position }) => position)
      return count * (await meanSize(store, positions))
    },
    async relocate(before) {
      let moved = 0
      for (let left = store.tables.timers.count; left > 0; left -= TIMERS_MAX) {
        const timers = await store.lookups.timersBefore(before, TIMERS_MAX)
        // Sorted as in the log, because they are read in that order.
        timers.sort((a, b) => a.position - b.position)
        for (let at = 0; at < timers.length; await pause(platform.clock, RELOCATION_PAUSE_MS))
          at += await service.relocate(timers.slice(at))
        moved += timers.length
        if (timers.length < TIMERS_MAX) break
      }
      return moved
    }
  }
}
