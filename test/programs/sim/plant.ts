import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { Mutant } from './mutantList.ts'

/**
 * Copies these folders of the build to `copy`, and plants the bug there. Returns why it cannot be
 * planted, or null.
 */
export function plant({ edits }: Mutant, copy: string, folders = ['src', 'test']): string | null {
  rmSync(copy, { recursive: true, force: true })
  for (const folder of folders) cpSync(`build/${folder}`, `${copy}/${folder}`, { recursive: true })
  for (const { file, from, to } of edits) {
    const path = `${copy}/src/${file}`
    const text = readFileSync(path, 'utf8')
    const matches = text.split(from).length - 1
    if (matches !== 1) return `${file} has ${matches} times: ${from}`
    writeFileSync(
      path,
      text.replace(from, () => to)
    )
  }
  return null
}
