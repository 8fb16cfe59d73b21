import { nearestName } from './nearestName.ts'
import { visibleText } from './writtenText.ts'

/** How authors disable a line, whether or not the file's format takes it for a comment. */
const DISABLED = /^[\s\p{Cf}]*(#|;|\/\/)/u

/**
 * Checks an unknown key against the keys that protect something. Returns a sentence if its author
 * meant one of those, else null. Ignoring such a key would leave the protection off.
 *
 * `written` may be the whole line, because a wrong separator makes the value part of the key. The
 * sentence never quotes that value.
 */
export function nearMissProblem(written: string, protecting: readonly string[]): string | null {
  if (DISABLED.test(written.normalize('NFKC'))) return null
  const [, name = '', separator = ''] = /^([^=:＝：]*)(.?)/s.exec(written)!
  const words = name.split(/[ \t]+/).filter(word => word !== '')
  // The key may have been split (`acl Enable=`), have a word before it (`export aclEnable=`), or
  // be separated from its value by a space, which may be a full-width one.
  const candidates = [words.join(' '), words.at(-1) ?? '', name.trim().split(/\s/)[0]!]
  for (const candidate of candidates) {
    const meant = meantName(candidate, protecting)
    if (meant === null) continue
    const isFullWidth = /[＝：]/.test(separator)
    if (candidate === meant && isFullWidth)
      return `replace the full-width ${separator} after ${meant} with its ASCII form`
    const shown = candidate === meant && separator !== '' ? words.join(' ') : candidate
    if (shown === meant) return `put nothing but ${meant} before the separator`
    return `${visibleText(shown)} is not a key: write ${meant}, or remove it`
  }
  return null
}

/** Returns the name that differs only by case, punctuation, a typo, word order or its prefix. */
function meantName(written: string, names: readonly string[]): string | null {
  const plain = written.normalize('NFKC')
  for (const form of [lettersOf, sortedWordsOf, lastPartOf]) {
    const forms = names.map(form)
    const nearest = form(plain) === '' ? null : nearestName(form(plain), forms.filter(Boolean))
    if (nearest !== null) return names[forms.indexOf(nearest)]!
  }
  return null
}

function lettersOf(name: string): string {
  return name.replace(/[^\p{L}\p{N}]/gu, '')
}

/** Ignores the order of the words, such as "enable" before "acl" in `aclEnable`. */
function sortedWordsOf(name: string): string {
  const words = name.match(/\p{Lu}?\p{Ll}+|\p{Lu}+(?!\p{Ll})/gu) ?? []
  return words
    .map(word => word.toLowerCase())
    .sort()
    .join('')
}

/**
 * Makes `loginRequired` the same as `rocketmq.config.loginRequired`. Returns '' for a single word
 * such as `address`, which ends many unrelated keys.
 */
function lastPartOf(name: string): string {
  const last = name.slice(name.lastIndexOf('.') + 1)
  return /\p{Ll}[-_]?\p{Lu}|\p{L}[-_]\p{L}/u.test(last) ? lettersOf(last) : ''
}
