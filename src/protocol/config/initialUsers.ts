import { createHash } from 'node:crypto'
import type { Credentials } from '../signature.ts'

/** Keys of brokers and name servers that name super users. Their values are secrets. */
export const INITIAL_USER_KEYS = [
  'initAuthenticationUser',
  'innerClientAuthenticationCredentials'
] as const

type ConfigValues = Readonly<Record<(typeof INITIAL_USER_KEYS)[number], string>>

/** A super user named in the configuration. */
export interface InitialUser {
  readonly username: string
  readonly password: string
  /** Name servers and containers accept it too, while a password is being changed. */
  readonly previousPassword?: string
  /** The time at which `previousPassword` expires, in ms since 1970; missing if it never does. */
  readonly previousUntilMs?: number
}

/**
 * Reads `initAuthenticationUser` and `innerClientAuthenticationCredentials`. Problems are described
 * without the password.
 */
export function initialUsers(values: ConfigValues, problems: string[]): InitialUser[] {
  const read = (key: keyof ConfigValues, name: string, secret: string): InitialUser[] => {
    if (values[key].trim() === '') return []
    try {
      const {
        [name]: username,
        [secret]: password,
        previous,
        previousValidUntil
      } = JSON.parse(values[key])
      const more =
        typeof previous === 'string' && previous !== '' ? { previousPassword: previous } : {}
      const expiry =
        previousValidUntil === undefined ? {} : { previousUntilMs: Date.parse(previousValidUntil) }
      if (Number.isNaN(expiry.previousUntilMs))
        problems.push(`${key}: write previousValidUntil like 2030-01-31T12:00:00Z`)
      if (typeof username === 'string' && typeof password === 'string')
        return [{ username, password, ...more, ...expiry }]
    } catch {
      // Reported below.
    }
    problems.push(`${key}: use {"${name}":"…","${secret}":"…"}`)
    return []
  }
  return [
    ...read('initAuthenticationUser', 'username', 'password'),
    ...read('innerClientAuthenticationCredentials', 'accessKey', 'secretKey')
  ]
}

/** Returns `innerClientAuthenticationCredentials`; null if it is missing or invalid. */
export function innerCredentials(values: ConfigValues): Credentials | null {
  const inner = initialUsers({ ...values, initAuthenticationUser: '' }, [])[0]
  return inner === undefined ? null : { accessKey: inner.username, secretKey: inner.password }
}

/** Reads the brokers' `serverCredentials`. A problem is described without the passwords. */
export function serverUsers(text: string, problems: string[]): InitialUser[] {
  if (text.trim() === '') return []
  try {
    const parsed: unknown = JSON.parse(text)
    const entries = Object.entries(parsed as Record<string, string>)
    const isFilled = (each: unknown): boolean => typeof each === 'string' && each.trim() !== ''
    if (typeof parsed === 'object' && !Array.isArray(parsed) && entries.flat().every(isFilled))
      return entries.map(([username, password]) => ({ username, password }))
  } catch {
    // Reported below.
  }
  problems.push('serverCredentials: use {"<account>":"<password>",…}')
  return []
}

/** Returns the digests by which servers compare the valid passwords of a super user. */
export function passwordDigests(name: string, ...passwords: (string | undefined)[]): string[] {
  return passwords.flatMap(password =>
    password === undefined ? [] : createHash('sha256').update(`${name}\n${password}`).digest('hex')
  )
}

/** Returns the previous password of a user, unless it has expired by this wall-clock time. */
export function previousPasswordAt(
  user: InitialUser | undefined,
  wallMs: number
): string | undefined {
  return wallMs < (user?.previousUntilMs ?? Number.POSITIVE_INFINITY)
    ? user?.previousPassword
    : undefined
}
