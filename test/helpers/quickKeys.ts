import crypto, { type KeyObject, type RSAKeyPairOptions } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import type { Test } from 'tap'

const PRIME_BITS = 1024
const EXPONENT = 65_537n
const primes: bigint[] = []
const unusedPairs: [bigint, bigint][] = []

/**
 * Makes `generateKeyPair` cheap until the test ends: an RSA key costs a third of a second. The keys
 * are valid and differ, but share their primes.
 */
export function useQuickKeys(t: Test): void {
  const real = crypto.generateKeyPair
  const use = (generateKeyPair: unknown): void => {
    Object.assign(crypto, { generateKeyPair })
    syncBuiltinESMExports()
  }
  t.teardown(() => use(real))
  use((_: 'rsa', options: RSAKeyPairOptions<'der', 'pem'>, done: (e: null, p: object) => void) => {
    const key = nextKey()
    done(null, {
      privateKey: key.export(options.privateKeyEncoding),
      publicKey: crypto.createPublicKey(key).export(options.publicKeyEncoding)
    })
  })
}

function nextKey(): KeyObject {
  while (unusedPairs.length === 0) {
    const prime = crypto.generatePrimeSync(PRIME_BITS, { bigint: true })
    // The exponent would have no inverse.
    if (prime % EXPONENT === 1n) continue
    for (const other of primes) unusedPairs.push([prime, other])
    primes.push(prime)
  }
  const [p, q] = unusedPairs.pop()!
  const d = inverse(EXPONENT, (p - 1n) * (q - 1n))
  const [dp, dq, qi] = [d % (p - 1n), d % (q - 1n), inverse(q, p)]
  const parts = Object.entries({ n: p * q, e: EXPONENT, d, p, q, dp, dq, qi })
  const key = Object.fromEntries(parts.map(([name, value]) => [name, base64url(value)]))
  return crypto.createPrivateKey({ format: 'jwk', key: { kty: 'RSA', ...key } })
}

/** Returns the modular inverse, by the extended Euclidean algorithm. */
function inverse(value: bigint, modulus: bigint): bigint {
  let [a, b, x, y] = [value, modulus, 1n, 0n]
  while (b !== 0n) [a, b, x, y] = [b, a % b, y, x - (a / b) * y]
  return (x + modulus) % modulus
}

function base64url(value: bigint): string {
  const hex = value.toString(16)
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex').toString('base64url')
}
