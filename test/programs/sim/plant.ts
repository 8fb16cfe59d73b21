import { linkSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { Mutant } from './mutantList.ts'

/** Copies a folder by hard links, without type declarations: the build has thousands of files. */
function linkTree(from: string, to: string): void {
  mkdirSync(to, { recursive: true })
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const { name } = entry
    if (entry.isDirectory()) linkTree(`${from}/${name}`, `${to}/${name}`)
    else if (!name.includes('.d.ts')) linkSync(`${from}/${name}`, `${to}/${name}`)
  }
}

/**
 * Copies these folders of the build to `copy`, and plants the bug there. Returns why it cannot be
 * planted, or null.
 */
export function plant({ edits }: Mutant, copy: string, folders = ['src', 'test']): string | null {
  rmSync(copy, { recursive: true, force: true })
  for (const folder of folders) linkTree(`build/${folder}`, `${copy}/${folder}`)
  for (const { file, from, to } of edits) {
    const path = `${copy}/src/${file}`
    const text = readFileSync(path, 'utf8')
    const matches = text.split(from).length - 1
    if (matches !== 1) return `${file} has ${matches} times: ${from}`
    // Writing through the link would change the build.
    rmSync(path)
    writeFileSync(
      path,
      text.replace(from, () => to)
    )
  }
  return null
}
