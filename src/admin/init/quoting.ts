/** Writes values in the syntax of the files of `mqadmin init`. */

import { escapePropertyValue } from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'
import type { Layout } from './layout.ts'

/** Control characters, and what systemd rejects as invalid UTF-8. */
const UNWRITABLE = /[\p{Cc}\p{Noncharacter_Code_Point}]/u

/** @throws CommandError if a server could not read the directory or a password from its files. */
export function checkWritable(layout: Layout, directory: string): void {
  const { inPlace, passwords, serverPasswords } = layout
  if (inPlace && UNWRITABLE.test(directory))
    throw new CommandError(
      `${JSON.stringify(directory)} has a control character, which the servers' files cannot name: choose another directory`
    )
  // The operator may have changed them. Servers trim their settings.
  for (const [account, password] of Object.entries({ ...passwords, ...serverPasswords }))
    if (String(password).trim() !== password || password === '' || UNWRITABLE.test(password))
      throw new CommandError(
        `the password of ${account} in cluster.json must be a string without control characters, and without spaces at its ends`
      )
}

/**
 * Returns a value for a properties file. `:`, `=` and `!` mean nothing inside a value, so they stay
 * readable, as in an address or in JSON.
 */
export function propertyValue(text: string): string {
  return escapePropertyValue(text).replace(/\\(.)/g, (escaped, character: string) =>
    ':=!'.includes(character) ? character : escaped
  )
}

/**
 * Returns a value for conf/environment. A POSIX shell and systemd's `EnvironmentFile` both read
 * double quotes with these four escapes. `text` has no control characters.
 */
export function environmentValue(text: string): string {
  return /^[\w./:,@%+[\]-]*$/.test(text) ? text : `"${text.replace(/["$`\\]/g, '\\$&')}"`
}

/**
 * Returns whether two lines differ only in their quoting. Versions up to 0.6.0 quoted nothing, and
 * separated name servers with `;`. Their lines must not count as edited by the operator.
 */
export function isSameUnquoted(line: string, other: string): boolean {
  return unquoted(line) === unquoted(other)
}

/**
 * Returns whether `line` is what versions up to 0.6.0 wrote for today's line `generated`. Unlike
 * `isSameUnquoted`, it is false for quotes that the operator has added.
 */
export function isUnquotedForm(line: string, generated: string): boolean {
  const [, key, value] = /^([^#=]+)=(.*)$/.exec(generated) ?? []
  if (key === undefined || value === undefined) return false
  const isQuoted = /^[A-Z_]+$/.test(key) && value.startsWith('"')
  const raw = unescaped(isQuoted ? value.slice(1, -1) : value)
  return line === `${key}=${key === 'NAMESRV_ADDR' ? raw.replaceAll(',', ';') : raw}`
}

/** Reverses the escapes of `propertyValue` and `environmentValue`. */
function unescaped(value: string): string {
  return value.replace(/\\(?:u([\da-f]{4})|(.))/gi, (_, code?: string, character = '') =>
    code === undefined ? character : String.fromCharCode(Number.parseInt(code, 16))
  )
}

function unquoted(line: string): string {
  return line
    .replace(/\\u([\da-f]{4})/gi, (_, code: string) =>
      String.fromCharCode(Number.parseInt(code, 16))
    )
    .replace(/["\\]/g, '')
    .replaceAll(';', ',')
}
