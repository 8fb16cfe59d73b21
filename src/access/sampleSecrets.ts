/** Secrets that everybody knows, because we or RocketMQ ship them. They work only locally. */
import { SAMPLE_SECRET_KEYS } from '../protocol/index.ts'

/** The sample secret keys, and the passwords in `users.properties` of RocketMQ's dashboard. */
export const SAMPLE_CONSOLE_PASSWORDS: readonly string[] = [
  ...SAMPLE_SECRET_KEYS,
  'admin',
  'user1',
  'user2'
]

/** Returns the reason for rejecting a client on another machine that has proved such a secret. */
export function sampleSecretRejection(account: string): string {
  return `The account ${account} has a published sample password, which works only on the server's own machine. Change the password there.`
}
