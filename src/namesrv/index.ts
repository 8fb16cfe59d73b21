export { defaultKvConfigPath, NamesrvConfig, namesrvKeys } from './config.ts'
export { NameServer } from './nameServer.ts'
