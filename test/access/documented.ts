import { readFileSync, writeFileSync } from 'node:fs'
import type { Test } from 'tap'

/** Checks that docs/reference/permissions.md has this text at its mark. With REWRITE=1 it is written there. */
export function isDocumented(t: Test, mark: string, text: string): void {
  const file = new URL('../../../docs/reference/permissions.md', import.meta.url)
  const part = new RegExp(`(<!-- ${mark} -->\n).*?(<!-- end -->)`, 's')
  const present = readFileSync(file, 'utf8')
  const expected = present.replace(part, (_, begin, end) => `${begin}\n${text}\n${end}`)
  t.match(present, part)
  if (process.env['REWRITE'] === '1') writeFileSync(file, expected)
  else
    t.equal(
      present,
      expected,
      'docs/reference/permissions.md has the table; REWRITE=1 writes it anew'
    )
}
