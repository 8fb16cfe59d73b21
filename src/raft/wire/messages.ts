/**
 * Encodes the core's messages as frames: field tables, and the functions that convert each message
 * to and from its header. Entries follow the header as they are on disk.
 */
import type { Message, RepairResult, VoteReason } from '../core/types.ts'
import { decodeAppend, decodeAppendReply, encodeAppend, encodeAppendReply } from './appends.ts'
import { codec } from './codec.ts'
import { type Frame, WireError } from './frame.ts'
import { FrameType } from './frameType.ts'

const RESULT_MAX = 5
const REASON_MAX = 8
const REPAIR_RESULT_MAX = 2

const keepAlive = codec('KeepAlive', {
  term: ['uint64', 1],
  syncMs: ['uint64', 2]
})

const vote = codec('Vote', {
  term: ['uint64', 1],
  candidateId: ['string', 2],
  candidateUid: ['string', 3],
  lastIndex: ['uint64', 4],
  lastTerm: ['uint64', 5],
  pre: ['bool', 6],
  force: ['bool', 7],
  padded: ['bool', 8]
})
/** A field of Vote that no version decodes. It is longer than a jumbo frame of 9000 bytes. */
const VOTE_PADDING = codec('VotePadding', { padding: ['string', 9] }).encode({
  padding: '0'.repeat(10_000)
})

const voteReply = codec('VoteReply', {
  term: ['uint64', 1],
  voterId: ['string', 2],
  granted: ['bool', 3],
  pre: ['bool', 4],
  reason: ['uint64', 5],
  leaderId: ['string', 6],
  voterUid: ['string', 7],
  recovering: ['bool', 8],
  damaged: ['bool', 9],
  intactIndex: ['uint64', 10],
  intactTerm: ['uint64', 11],
  configurationIndex: ['uint64', 12],
  configurationTerm: ['uint64', 13]
})

const timeoutNow = codec('TimeoutNow', {
  term: ['uint64', 1],
  leaderId: ['string', 2],
  lastIndex: ['uint64', 3],
  degraded: ['bool', 4],
  congested: ['bool', 5]
})

// headerCrc is sent plus one, because 0 (also a missing field) means "unknown".
const repair = codec('Repair', {
  index: ['uint64', 1],
  term: ['uint64', 2],
  headerCrc: ['uint64', 3]
})

const repairReply = codec('RepairReply', {
  index: ['uint64', 1],
  answer: ['uint64', 2],
  term: ['uint64', 3],
  prevTerm: ['uint64', 4]
})

const snapshotOffer = codec('SnapshotOffer', {
  term: ['uint64', 1],
  leaderId: ['string', 2],
  snapshotId: ['string', 3],
  index: ['uint64', 4],
  indexTerm: ['uint64', 5],
  headerCrc: ['uint64', 6]
})

const snapshotDone = codec('SnapshotDone', {
  snapshotId: ['string', 1],
  ok: ['bool', 2],
  remark: ['string', 3]
})

export interface EncodedMessage {
  type: number
  header: Uint8Array
}

export function encodeMessage(message: Message): EncodedMessage {
  switch (message.type) {
    case 'append':
      return { type: FrameType.append, header: encodeAppend(message) }
    case 'appendReply':
      return { type: FrameType.appendReply, header: encodeAppendReply(message) }
    case 'keepAlive':
      return { type: FrameType.keepAlive, header: keepAlive.encode(message) }
    case 'vote': {
      const header = vote.encode(message)
      return {
        type: FrameType.vote,
        header: message.padded ? Buffer.concat([header, VOTE_PADDING]) : header
      }
    }
    case 'voteReply':
      return { type: FrameType.voteReply, header: voteReply.encode(message) }
    case 'timeoutNow':
      return { type: FrameType.timeoutNow, header: timeoutNow.encode(message) }
    case 'repair': {
      const { index, term, headerCrc } = message
      const header = repair.encode({ index, term, headerCrc: headerCrc + 1 })
      return { type: FrameType.repair, header }
    }
    case 'repairReply':
      return { type: FrameType.repairReply, header: repairReply.encode(message) }
    case 'snapshotOffer':
      return { type: FrameType.snapshotOffer, header: snapshotOffer.encode(message) }
    case 'snapshotDone':
      return { type: FrameType.snapshotDone, header: snapshotDone.encode(message) }
  }
}

/** Returns null for a type that this version does not know. Throws WireError. */
export function decodeMessage(frame: Frame): Message | null {
  switch (frame.type) {
    case FrameType.append: {
      const message = decodeAppend(frame.header)
      if (message.payloadBytes !== frame.payload.length) {
        throw new WireError(
          `Append of ${message.payloadBytes} bytes came with ${frame.payload.length}`
        )
      }
      return message
    }
    case FrameType.appendReply: {
      const message = decodeAppendReply(frame.header)
      within(message.result, RESULT_MAX, 'AppendReply.result')
      return message
    }
    case FrameType.keepAlive:
      return { type: 'keepAlive', ...keepAlive.decode(frame.header) }
    case FrameType.vote:
      return { type: 'vote', ...vote.decode(frame.header) }
    case FrameType.voteReply: {
      const message = voteReply.decode(frame.header)
      const reason = within(message.reason, REASON_MAX, 'VoteReply.reason') as VoteReason
      return { type: 'voteReply', ...message, reason }
    }
    case FrameType.timeoutNow:
      return { type: 'timeoutNow', ...timeoutNow.decode(frame.header) }
    case FrameType.repair: {
      const { index, term, headerCrc } = repair.decode(frame.header)
      within(headerCrc, 0x1_0000_0000, 'Repair.headerCrc')
      return { type: 'repair', index, term, headerCrc: headerCrc - 1 }
    }
    case FrameType.repairReply: {
      const message = repairReply.decode(frame.header)
      const result = within(message.answer, REPAIR_RESULT_MAX, 'RepairReply.answer') as RepairResult
      return { type: 'repairReply', ...message, answer: result }
    }
    case FrameType.snapshotOffer:
      return { type: 'snapshotOffer', ...snapshotOffer.decode(frame.header) }
    case FrameType.snapshotDone:
      return { type: 'snapshotDone', ...snapshotDone.decode(frame.header) }
    default:
      return null
  }
}

function within(value: number, max: number, name: string): number {
  if (value > max) throw new WireError(`${name} is ${value}, expected 0 to ${max}`)
  return value
}
