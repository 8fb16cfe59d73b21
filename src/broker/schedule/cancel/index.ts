export { CancelService } from './cancelling.ts'
