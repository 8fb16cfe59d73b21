import { createHash } from 'node:crypto'

/** Maximum name length in characters; longer names are replaced by a prefix and a hash. */
const NAME_LENGTH_MAX = 128
const NAME_START_LENGTH = 96

/** Returns a name of bounded length for a text that a client chose. */
export function shortName(text: string): string {
  if (text.length <= NAME_LENGTH_MAX) return text
  const hash = createHash('sha256').update(text).digest('base64url').slice(0, 22)
  // The copy repairs a split surrogate pair, and lets the long string be garbage collected.
  return Buffer.from(`${text.slice(0, NAME_START_LENGTH)}~${hash}`).toString()
}
