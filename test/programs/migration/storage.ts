/** Random choices of where RocketMQ 5.5 keeps its data. */
import type { SeededRandom } from '../../helpers/seededRandom.ts'

type Settings = Readonly<Record<string, string | number | boolean>>

export interface Storage {
  readonly settings: Settings
  /** Whether an import can read the store. Otherwise it must refuse. */
  readonly isImportable: boolean
}

export const DEFAULT_STORAGE: Storage = { settings: {}, isImportable: true }

export function randomStorage(random: SeededRandom): Storage {
  const maybe = (probability: number, settings: Settings): Settings =>
    random.maybe(settings, probability) ?? {}
  const unreadable = random.weighted<Settings | null>([
    [5, null],
    [3, { storeType: 'defaultRocksDB' }],
    [1, { configManagerVersion: 'v2' }]
  ])
  const settings = {
    ...unreadable,
    // The short window makes the wheel roll most messages.
    ...random.pick<Settings>([
      {},
      { timerRollWindowSlot: 6 },
      { timerRocksDBEnable: true, timerStopEnqueue: true }
    ]),
    ...maybe(0.5, {
      transRocksDBEnable: true,
      transWriteOriginTransHalfEnable: random.chance(0.25)
    }),
    ...maybe(0.25, { indexRocksDBEnable: true, indexFileWriteEnable: false }),
    ...maybe(0.5, { appendTopicForTimerDeleteKey: true })
  }
  return { settings, isImportable: unreadable === null }
}
