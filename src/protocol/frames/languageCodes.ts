/** Languages of clients: the number is in binary headers, the name in JSON headers. */
export const LanguageCode = {
  JAVA: 0,
  CPP: 1,
  DOTNET: 2,
  PYTHON: 3,
  DELPHI: 4,
  ERLANG: 5,
  RUBY: 6,
  OTHER: 7,
  HTTP: 8,
  GO: 9,
  PHP: 10,
  OMS: 11,
  RUST: 12,
  NODE_JS: 13
} as const

export type LanguageCode = (typeof LanguageCode)[keyof typeof LanguageCode]

const names = Object.keys(LanguageCode)
const codes = new Map<string, number>(Object.entries(LanguageCode))

/**
 * Returns the name of a language; OTHER for unknown numbers, because clients reject unknown names.
 */
export function languageName(code: number): string {
  return names[code] ?? 'OTHER'
}

/** Returns the number of a language; that of OTHER for unknown names. */
export function languageCode(name: string): number {
  return codes.get(name) ?? LanguageCode.OTHER
}
