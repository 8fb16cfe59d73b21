export { CopyDamagedError, LogCopy, type MissingPart, removeCopy, STATE_NAME } from './copy.ts'
export {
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
  isEntryValid,
  isHeaderValid,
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
export {
  type CopiedSegment,
  decodeManifest,
  encodeManifest,
  logPart,
  type Manifest,
  manifestBytes
} from './manifest.ts'
export { openLog, UNITS_PER_INDEX_FILE } from './open.ts'
export type { RaftLog } from './raftLog.ts'
export { isShortage } from './shortage.ts'
export { type OldTail, type PendingInstall, pendingInstall, switchToCopy } from './switchLog.ts'
export { ENTRY_OVERHEAD_BYTES } from './tailCache.ts'
export type {
  Fault,
  FlushMode,
  LogOptions,
  SegmentInfo,
  SizeOf,
  VerifiedRange,
  WriteDone
} from './types.ts'
