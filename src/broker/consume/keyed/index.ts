export { hasRetries } from './changeover.ts'
export { KeyedMode } from './keyedMode.ts'
