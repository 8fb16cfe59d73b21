export { decrypt, encrypt, NO_KEYS, readKeyFile } from './keyFile.ts'
export { clearSecret, Secrets } from './secrets.ts'
