/** Joins the first `max` texts, and says how many more there are. */
export function listText(texts: readonly string[], max: number, separator = ', '): string {
  const more = texts.length > max ? ` and ${texts.length - max} more` : ''
  return texts.slice(0, max).join(separator) + more
}
