export { consumerSendBack } from './sendBack.ts'
