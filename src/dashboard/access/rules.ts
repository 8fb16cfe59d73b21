import { DATA, PAGES } from '../pages.ts'
import type { Role } from './accounts.ts'

/** Route of the dead letters with the field `ids`, or those that their page selects. */
export const DEAD_LETTER_FILE = '/api/dead-letters/:group/export'

/** Route of the messages that the page "Messages" selects. */
export const MESSAGES_FILE = '/api/topics/:topic/export'
/** Route of a message's whole body. */
export const BODY_FILE = '/api/messages/:id/body'

/** Routes that return files, which the audit trail records. */
export const DOWNLOAD_ROUTES: readonly string[] = [
  DEAD_LETTER_FILE,
  MESSAGES_FILE,
  BODY_FILE,
  '/api/export'
]

/** Routes that change nothing and show no secret. */
const READER_ROUTES: ReadonlySet<string> = new Set([
  ...PAGES.map(({ path }) => path),
  ...DATA.map(({ path }) => apiPathOf(path)),
  ...DOWNLOAD_ROUTES,
  '/api/openapi.json'
])

/** Returns the route of a page's data. */
export function apiPathOf(path: string): string {
  return `/api${path === '/' ? '/cluster' : path}`
}

/**
 * Returns the role that an authenticated route requires. Routes without a rule are for
 * administrators.
 */
export function roleFor(route: string): Role {
  return READER_ROUTES.has(route) ? 'reader' : 'admin'
}
