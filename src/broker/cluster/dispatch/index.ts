export { AWAITS_USERS, Dispatcher } from './dispatcher.ts'
