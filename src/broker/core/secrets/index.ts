export { decrypt, encrypt, NO_KEYS, readKeyFile } from './keyFile.ts'
export { keyOfPassword } from './passwordKey.ts'
export { clearSecret, Secrets } from './secrets.ts'
