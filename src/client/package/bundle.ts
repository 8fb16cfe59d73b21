/**
 * Everything that the package contains. `scripts/bundle/packages.js` makes one file of it, from
 * which each subpath re-exports its names, so that there is one copy of each class.
 */
export * from './admin.ts'
export * from './main.ts'
export * from './rocketmq.ts'
