export type { RaftLog } from './diskLog.ts'
export {
  assertOwnHeader,
  BLANK_HEADER_BYTES,
  decodeEntry,
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  encodeBlank,
  entryBytesMax,
  entryHeaderCrc,
  entryPrevCrc,
  entrySize,
  FLAG_FORK,
  findHeader,
  isEntryValid,
  isHeaderValid,
  isPlaceholder,
  locationOf,
  placeholderFor,
  positionAfter,
  sealEntry
} from './entry.ts'
export {
  DamagedEntryError,
  LogError,
  LogFailedError,
  TrimmedError,
  UnusableLogError
} from './errors.ts'
export { openLog, UNITS_PER_INDEX_FILE } from './recovery/open.ts'
export { type LostEntries, locationOfFault } from './repair/lostEntries.ts'
export { causeOfFailure, FREE_INODES_MIN, isShortage } from './shortage.ts'
export { LogCopy, removeCopy, STATE_NAME, surveyMoved } from './snapshots/copy.ts'
export { COPY_NAME, CopyDamagedError, type MissingPart } from './snapshots/copyFiles.ts'
export * from './snapshots/manifest.ts'
export { MOVED_NAME, movedNameOf, movedPartName } from './snapshots/movedCopy.ts'
export {
  discardBefore,
  finishDiscard,
  type OldTail,
  type PendingInstall,
  pendingInstall,
  type SwitchOptions,
  switchToCopy,
  switchToState
} from './snapshots/switchLog.ts'
export { ENTRY_OVERHEAD_BYTES } from './tailCache.ts'
export type {
  Fault,
  FlushMode,
  LogOptions,
  SegmentInfo,
  VerifiedRange,
  WriteDone
} from './types.ts'
