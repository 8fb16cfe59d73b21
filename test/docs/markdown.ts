/** Helpers that write Markdown. */

/** Escapes plain text, except for its code spans. */
export function text(plain: string): string {
  return plain.replace(/`[^`]+`|[<*[\\]|\b_|_\b|docs\/[\w/-]+\.md(?:#[\w-]+)?/g, found => {
    if (found.startsWith('docs/')) return `[${found}](../${found.slice('docs/'.length)})`
    return found.length > 1 ? found : `\\${found}`
  })
}

/** Formats a code span; nothing for an empty value. */
export function code(value: unknown): string {
  return value === '' || value === undefined ? '' : `\`${value}\``
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map(cell => cell.replaceAll('|', '\\|').replace(/\s*\n\s*/g, ' ')).join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Joins the blocks of a generated page. */
export function page(title: string, source: string, blocks: readonly string[]): string {
  const notice = `<!-- Generated from ${source} by "npm run docs:reference". Do not edit. -->`
  return `${[`# ${title}`, notice, ...blocks].join('\n\n')}\n`
}
