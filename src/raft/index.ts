export {
  ELECTION_TIMEOUT_MS,
  isBlocking,
  isDiverged,
  Rank,
  type RankReasons
} from './core/index.ts'
export type { RaftLog } from './log/diskLog.ts'
export { ifDamaged, UnusableLogError } from './log/errors.ts'
export type { SegmentInfo, VerifiedRange } from './log/index.ts'
export {
  BLANK_HEADER_BYTES,
  type CopiedFile,
  type CopiedSegment,
  causeOfFailure,
  decodeEntry,
  decodeManifest,
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  encodeBlank,
  encodeManifest,
  entryBytesMax,
  entryHeaderCrc,
  entryPrevCrc,
  entrySize,
  FLAG_FORK,
  FREE_INODES_MIN,
  findHeader,
  finishDiscard,
  isEntryValid,
  isHeaderValid,
  isPlaceholder,
  isShortage,
  type Manifest,
  type MissingPart,
  MOVED_NAME,
  type MovedListing,
  manifestBytes,
  movedNameOf,
  movedPartName,
  type PendingInstall,
  pendingInstall,
  STATE_NAME,
  withMovedFiles
} from './log/index.ts'
export {
  inspectLog,
  type LogInspection,
  openForReading,
  readHardState,
  type SegmentReport
} from './log/recovery/inspect.ts'
export type { LostEntries, LostRange } from './log/repair/lostEntries.ts'
export type { Fault } from './log/types.ts'
export { ENTRY_BYTES_ENOUGH } from './node/deferredAppends.ts'
export { isSameOrigin, makeNewGroup, type NewGroup } from './node/newGroup.ts'
export { copyNewLog, type DatedProposal, writeNewLog } from './node/newLog.ts'
export { openRaft } from './node/open.ts'
export type {
  ChangeResult,
  Chunk,
  ConnectingPeer,
  FetchedChunk,
  FollowerProgress,
  GroupAdmin,
  LogReader,
  MemberStatus,
  Membership,
  MembershipChange,
  MovedFileSource,
  MovedPart,
  PeerGuard,
  Proposal,
  ProposalSource,
  RaftNode,
  RaftOptions,
  RaftPeer,
  RaftStatus,
  RaftTimings,
  Replication,
  SavedState,
  StateMachine,
  StopOptions,
  TermPosition
} from './types.ts'
export { NO_COUNTERS, NotLeaderError, RaftStartError } from './types.ts'
export { Capability } from './wire/index.ts'
