import { existsSync, readFileSync } from 'node:fs'
import { dirname, relative, resolve } from 'node:path'

/** Tests that pack or compile against the declaration files. */
const READS_TYPES = /^test\/(packages\/|launch\/release\.)/
/** The ways to reach a bundle: another process, the package's name, or its path. */
const REACHES_BUNDLE =
  /node:child_process|\bsrc\/launch\/|(from |\()'ledgermq[/']|'build'|\bbuild\/(?!src|test|bench)/
const RELATIVE_MODULE = /(?<=')\.\.?\/[^'\n]+\.[jt]s(?=')/g

/**
 * Returns the cheapest option of scripts/build.sh after which these test files use no stale output.
 * Follows their imports up to `src`, where only `src/launch` starts our programs.
 */
export function neededBuild(files: readonly string[]): '--modules' | '--quick' | '--all' {
  const paths = new Set(files.map(file => relative('.', file)))
  if ([...paths].some(path => READS_TYPES.test(path))) return '--all'
  for (const path of paths) {
    if (path.startsWith('src/') || !existsSync(path)) continue
    const text = readFileSync(path, 'utf8')
    if (REACHES_BUNDLE.test(text)) return '--quick'
    for (const name of text.match(RELATIVE_MODULE) ?? []) {
      const imported = relative('.', resolve(dirname(path), name))
      paths.add(imported).add(imported.replace(/js$/, 'ts'))
    }
  }
  return '--modules'
}
