export { keyIdOf, NO_KEYS, readKeyFile } from './keyFile.ts'
export { Secrets } from './secrets.ts'
