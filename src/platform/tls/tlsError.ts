/** Codes of OpenSSL's alerts and of certificates that are not accepted. */
const CODES = /SSL|TLS|CERT|SIGNATURE|ISSUER|INVALID_(CA|PURPOSE)/

/** Returns whether a connection failed because of TLS, in which case retrying does not help. */
export function isTlsError(error: Error | { code: string } | null): boolean {
  return CODES.test((error as NodeJS.ErrnoException | null)?.code ?? '')
}
