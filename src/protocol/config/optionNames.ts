/** An option of a program, with the dashes of its names. */
export interface DeclaredOption {
  readonly short?: string | undefined
  readonly long?: string | undefined
  /** Whether a value must follow. */
  readonly required: boolean
}

/**
 * Replaces the option names in a command line with their long names. RocketMQ's parser
 * (`commons-cli`) also accepts long names after one dash, unambiguous prefixes, and `=` before any
 * value. Other arguments, such as `-tTopic`, are unchanged.
 */
export function withLongNames(
  words: readonly string[],
  options: readonly DeclaredOption[]
): string[] {
  const named: string[] = []
  let isValue = false
  for (const word of words) {
    const parts: RegExpExecArray | null = isValue ? null : /^--?([^-=][^=]*)(=.*)?$/s.exec(word)
    const option: DeclaredOption | undefined =
      parts === null ? undefined : optionNamed(parts[1]!, options)
    const value: string | undefined = parts?.[2]
    isValue = option?.required === true && value === undefined
    named.push(option === undefined ? word : `${option.long ?? option.short}${value ?? ''}`)
  }
  return named
}

function optionNamed(name: string, options: readonly DeclaredOption[]): DeclaredOption | undefined {
  const bare = (text: string | undefined): string => text?.replace(/^-+/, '') ?? ''
  const exact = options.find(({ short, long }) => bare(short) === name || bare(long) === name)
  if (exact !== undefined) return exact
  const candidates = options.filter(({ long }) => bare(long).startsWith(name))
  return candidates.length === 1 ? candidates[0] : undefined
}
