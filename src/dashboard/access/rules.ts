import { DOWNLOADS, MORE_DATA, PAGES } from '../pages.ts'
import type { Role } from './accounts.ts'

/** Routes that change nothing and show no secret. */
const READER_ROUTES: ReadonlySet<string> = new Set([
  ...PAGES.map(({ path }) => path),
  ...[...PAGES, ...MORE_DATA, ...DOWNLOADS].map(({ path }) => apiPathOf(path)),
  '/api/export',
  '/api/openapi.json'
])

/** Routes that return files, which the audit trail records. */
export const DOWNLOAD_ROUTES: readonly string[] = [
  ...DOWNLOADS.map(({ path }) => apiPathOf(path)),
  '/api/export'
]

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
