import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { fileURLToPath } from 'node:url'

/** A map is read again if it was garbage collected. */
const maps = new Map<string, WeakRef<SourceMap>>()

/**
 * Makes stack traces name files and lines of the sources. `--enable-source-maps` does that too, but
 * keeps all maps in memory from the start: 6 MB in a broker.
 */
export function mapStackTraces(): void {
  Error.prepareStackTrace = (error, trace) =>
    [String(error), ...trace.map(site => `    at ${inSources(site)}`)].join('\n')
}

function inSources(site: NodeJS.CallSite): string {
  const file = site.getFileName()
  const [line, column] = [site.getLineNumber(), site.getColumnNumber()]
  const text = String(site)
  if (file === null || line === null || column === null || !file.startsWith('file:')) return text
  try {
    const entry = mapOf(file).findEntry(line - 1, column - 1)
    if (!('originalSource' in entry)) return text
    const source = fileURLToPath(new URL(entry.originalSource, file))
    const original = `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
    return text.replace(`${file}:${line}:${column}`, original)
  } catch {
    // Dependencies have no map.
    return text
  }
}

function mapOf(file: string): SourceMap {
  const known = maps.get(file)?.deref()
  if (known !== undefined) return known
  const map = new SourceMap(JSON.parse(readFileSync(fileURLToPath(`${file}.map`), 'utf8')))
  maps.set(file, new WeakRef(map))
  return map
}
