const UNITS = ['KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB']

/** Formats as `0 B`, `78.7 GiB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1_024) return `${bytes} B`
  let scaled = bytes / 1_024
  let unit = 0
  while (scaled >= 1_024 && unit < UNITS.length - 1) {
    scaled /= 1_024
    unit++
  }
  return `${scaled.toFixed(1)} ${UNITS[unit]}`
}
