export { Cancelling } from './cancelling.ts'
