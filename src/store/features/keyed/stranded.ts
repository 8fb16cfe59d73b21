import { TEXT_VALUES, ValueMap } from '../../values/valueMap.ts'

/**
 * Resent messages whose key's record was dropped, as by a reset or a queue lock. The offset of
 * their retry topic has passed them, so the leader must store them again. Maps each log position to
 * `topic@group`.
 */
export const STRANDED = new ValueMap('strandedMessages', TEXT_VALUES)
