/** Reads the compiled modules that coverage and mutation work on. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { SourceMap, type SourceMapping } from 'node:module'

/** Matches comments, strings and regular expressions. */
const TEXT =
  /\/\*[\s\S]*?\*\/|\/\/.*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`|(?<=(?:[(,=:]|return) ?)\/(?:\\.|[^/\\\n])+\//g

export interface Module {
  /** Path of the source, such as `src/raft/log/entry.ts`. */
  readonly source: string
  /** The compiled text. */
  readonly text: string
  /** Returns the source line of an offset in `text`, from 1. */
  lineOf(offset: number): number
}

/** Returns the path of a source's compiled file. */
export const compiledPath = (source: string, build = 'build'): string =>
  `${build}/${source.replace(/\.ts$/, '.js')}`

export const hashOf = (...parts: readonly string[]): string =>
  createHash('sha256').update(parts.join('\0')).digest('hex').slice(0, 8)

/** Returns the text with blanks for its comments and for the contents of its literals. */
export function codeOf(text: string): string {
  return text.replace(TEXT, match => {
    const blank = match.replace(/[^\n]/g, ' ')
    return /^\/[/*]/.test(match) ? blank : `"${blank.slice(2)}"`
  })
}

/** Returns the modules of these folders of the repository, sorted by path. */
export function modulesIn(folders: readonly string[]): Module[] {
  return folders
    .flatMap(folder =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(path => `${folder}/${path}`)
    )
    .filter(source => source.endsWith('.ts'))
    .sort()
    .map(source => {
      const text = readFileSync(compiledPath(source), 'utf8')
      const payload = readFileSync(`${compiledPath(source)}.map`, 'utf8')
      let map: SourceMap | undefined
      const lineOf = (offset: number): number => {
        map ??= new SourceMap(JSON.parse(payload))
        const lines = text.slice(0, offset).split('\n')
        const entry = map.findEntry(lines.length - 1, lines.at(-1)!.length) as SourceMapping
        return entry.originalLine + 1
      }
      return { source, text, lineOf }
    })
}
