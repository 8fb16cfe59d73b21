export { FilterCache } from './filterCache.ts'
export { MemberFilter, selects, storedProperty } from './memberFilter.ts'
export { FilterSyntaxError } from './parser.ts'
export { RetryFilter } from './retryFilter.ts'
export { SqlFilter } from './sqlFilter.ts'

/** The only expression type besides tags. */
export const SQL92 = 'SQL92'
