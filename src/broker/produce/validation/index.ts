export {
  AT_ONCE,
  IN_BATCH,
  IN_CHOSEN_QUEUE,
  type NewMessage,
  type Rules,
  SENT
} from './newMessage.ts'
export { encodePair, PropertyScan, pairText, Selector } from './propertyScan.ts'
export { BUSY, FENCED, forbidden, ILLEGAL, illegal, type SendRejection } from './rejection.ts'
export { type NewTopic, noTopic, SendValidator } from './validator.ts'
