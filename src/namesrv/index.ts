export { NamesrvConfig } from './config.ts'
export { NameServer } from './nameServer.ts'
