export { consumption } from './feature.ts'
export { ModeChanges, withFirstWay } from './modeChanges.ts'
export {
  isFinished,
  isPassed,
  mayHaveRun,
  oldestOpenOffset,
  openCount,
  openRanges,
  recordRedelivery,
  returnedOffsets,
  unfinishedOffset
} from './offsets.ts'
export {
  changePrefetched,
  hasForeignPullers,
  isLeftToPullers,
  isPulled,
  isSetToPop,
  requestModeOf
} from './pullers.ts'
export {
  type Consumption,
  consumptionOf,
  type FilterPeriod,
  filtersAt,
  hasRecordedMembers,
  leasesAll,
  leasesFrom,
  type Mode,
  modeOf,
  needsPeriod,
  type RecordedFilter,
  SELECTS_ALL,
  startOf,
  type Way,
  waysOf,
  withPeriod
} from './record.ts'
export { ConsumptionRecords, filterName } from './records.ts'
export {
  ackCommands,
  keysOf,
  type OffsetMove,
  recordUncertain,
  removeDeliveryRecords,
  SKIPPED_BY_FILTER,
  skipOf,
  withRecordedMove
} from './skippedOffsets.ts'
