/**
 * Headers of Append and AppendReply. Every entry costs several of them on each node, so they are
 * hand-coded instead of using a field table (messages.ts): 0.5 µs instead of 0.7 to 1.1 to write
 * one, 0.5 instead of 1.4 to 1.9 to read one. The encoding is still protobuf.
 */
import {
  type AppendMessage,
  type AppendReplyMessage,
  type AppendResult,
  Rank
} from '../core/types.ts'
import { FieldReader, FieldWriter } from './fields.ts'
import { WireError } from './frame.ts'

/** All numbers of either message, and the tags and lengths of its strings. */
const NUMBERS_BYTES = 192

/** UTF-8 takes at most three bytes per UTF-16 unit. */
function writerFor(id: string, uid: string): FieldWriter {
  return new FieldWriter(NUMBERS_BYTES + 3 * (id.length + uid.length))
}

export function encodeAppend(message: AppendMessage): Buffer {
  const writer = writerFor(message.leaderId, message.toUid)
  writer.uint(1, message.term)
  writer.string(2, message.leaderId)
  writer.uint(3, message.prevIndex)
  writer.uint(4, message.prevTerm)
  writer.uint(5, message.commit)
  writer.uint(6, message.count)
  writer.uint(7, message.payloadBytes)
  writer.uint(8, message.readSeq)
  writer.uint(9, message.logStart)
  writer.uint(10, message.streamSeq)
  writer.uint(11, message.toIncarnation)
  writer.string(12, message.toUid)
  writer.bool(13, message.unfit)
  return writer.finish()
}

/** Throws WireError. */
export function decodeAppend(header: Buffer): AppendMessage {
  const message = {
    type: 'append' as const,
    term: 0,
    leaderId: '',
    prevIndex: 0,
    prevTerm: 0,
    commit: 0,
    count: 0,
    payloadBytes: 0,
    readSeq: 0,
    logStart: 0,
    streamSeq: 0,
    toIncarnation: 0,
    toUid: '',
    unfit: false
  }
  const reader = new FieldReader(header)
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) message.term = reader.uint()
    else if (field === 2) message.leaderId = reader.string()
    else if (field === 3) message.prevIndex = reader.uint()
    else if (field === 4) message.prevTerm = reader.uint()
    else if (field === 5) message.commit = reader.uint()
    else if (field === 6) message.count = reader.uint()
    else if (field === 7) message.payloadBytes = reader.uint()
    else if (field === 8) message.readSeq = reader.uint()
    else if (field === 9) message.logStart = reader.uint()
    else if (field === 10) message.streamSeq = reader.uint()
    else if (field === 11) message.toIncarnation = reader.uint()
    else if (field === 12) message.toUid = reader.string()
    else if (field === 13) message.unfit = reader.bool()
    else reader.skip()
  }
  return message
}

export function encodeAppendReply(message: AppendReplyMessage): Buffer {
  const writer = writerFor(message.nodeId, message.nodeUid)
  writer.uint(1, message.term)
  writer.string(2, message.nodeId)
  writer.uint(3, message.result)
  writer.uint(4, message.match)
  writer.uint(5, message.received)
  writer.uint(6, message.hintIndex)
  writer.uint(7, message.hintTerm)
  writer.uint(8, message.readSeq)
  writer.uint(9, message.lastIndex)
  writer.uint(10, message.logStart)
  writer.uint(11, message.applied)
  writer.uint(12, message.freePermille)
  // Field 13 is reserved: earlier versions send a flag in it.
  writer.uint(14, message.streamSeq)
  writer.uint(15, message.incarnation)
  writer.string(16, message.nodeUid)
  writer.uint(17, message.settled)
  writer.uint(18, message.trimTo)
  writer.uint(19, message.rank & ~Rank.limited)
  writer.bool(20, message.rank >= Rank.limited)
  writer.uint(21, message.syncMs)
  return writer.finish()
}

/** Throws WireError. Does not check whether `result` is a known one. */
export function decodeAppendReply(header: Buffer): AppendReplyMessage {
  const message = {
    type: 'appendReply' as const,
    term: 0,
    nodeId: '',
    result: 0 as AppendResult,
    match: 0,
    received: 0,
    settled: 0,
    hintIndex: 0,
    hintTerm: 0,
    readSeq: 0,
    lastIndex: 0,
    logStart: 0,
    applied: 0,
    freePermille: 0,
    trimTo: 0,
    syncMs: 0,
    rank: 0,
    streamSeq: 0,
    incarnation: 0,
    nodeUid: ''
  }
  let isLimited = false
  const reader = new FieldReader(header)
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) message.term = reader.uint()
    else if (field === 2) message.nodeId = reader.string()
    else if (field === 3) message.result = reader.uint() as AppendResult
    else if (field === 4) message.match = reader.uint()
    else if (field === 5) message.received = reader.uint()
    else if (field === 6) message.hintIndex = reader.uint()
    else if (field === 7) message.hintTerm = reader.uint()
    else if (field === 8) message.readSeq = reader.uint()
    else if (field === 9) message.lastIndex = reader.uint()
    else if (field === 10) message.logStart = reader.uint()
    else if (field === 11) message.applied = reader.uint()
    else if (field === 12) message.freePermille = reader.uint()
    else if (field === 14) message.streamSeq = reader.uint()
    else if (field === 15) message.incarnation = reader.uint()
    else if (field === 16) message.nodeUid = reader.string()
    else if (field === 17) message.settled = reader.uint()
    else if (field === 18) message.trimTo = reader.uint()
    else if (field === 19) message.rank = reader.uint()
    else if (field === 20) isLimited = reader.bool()
    else if (field === 21) message.syncMs = reader.uint()
    else reader.skip()
  }
  if (message.rank > Rank.unfit)
    throw new WireError(`AppendReply.rank is ${message.rank}, expected 0 to ${Rank.unfit}`)
  if (isLimited) message.rank += Rank.limited
  return message
}
