/** Property with the reason for which a message became a dead letter. */
export const DEAD_LETTER_REASON = 'DEAD_LETTER_REASON'
const REASON_CHARACTERS_MAX = 1_000

/** Cuts the reason, and takes away the two separators of properties. */
export function deadLetterReason(reason: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these two are what must not occur
  return reason.replace(/[\u0001\u0002]/g, ' ').slice(0, REASON_CHARACTERS_MAX)
}
