export { isHalf } from './half.ts'
export {
  AT_ONCE,
  IN_BATCH,
  IN_PLACE,
  Intake,
  type MessageHead,
  type NewTopic,
  noTopic,
  type Rules,
  SENT
} from './intake.ts'
export { LIGHT_OFF, LightNames } from './lightQueues.ts'
export { encodePair, PropertyScan } from './propertyScan.ts'
export { BUSY, forbidden, ILLEGAL, type SendRefusal } from './refusal.ts'
