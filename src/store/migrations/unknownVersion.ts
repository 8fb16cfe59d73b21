/** Returns why a format's version cannot be read; null if it is between 1 and `current`. */
export function unknownVersion(format: string, found: number, current: number): string | null {
  if (Number.isInteger(found) && found >= 1 && found <= current) return null
  return found > current
    ? `the ${format} was written by a newer version (layout ${found}, this one supports 1 to ${current}): start the newer version`
    : `the ${format} is damaged: no version of LedgerMQ writes layout ${found}`
}
