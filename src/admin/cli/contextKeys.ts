import { nearMissProblem } from '../../protocol/index.ts'

const CLUSTER_KEYS = ['nameServers', 'accessKey', 'secretKey', 'tls', 'copies']
const TLS_KEYS = ['trustCertPath', 'certPath', 'keyPath', 'keyPassword', 'verifiesPeer']

/**
 * Checks a context that a person may have edited. Returns a sentence if a mistake would silently
 * leave out its account or its TLS; null if there is none.
 */
export function contextProblem(context: { readonly tls?: unknown }): string | null {
  const { tls = false } = context
  if (typeof tls !== 'object' && tls !== false) return 'tls: use an object, or false'
  const settings: { verifiesPeer?: unknown } = tls || {}
  if ('verifiesPeer' in settings && typeof settings.verifiesPeer !== 'boolean')
    return 'verifiesPeer: use true or false, without quotes'
  return keyProblem(context, CLUSTER_KEYS) ?? keyProblem(settings, TLS_KEYS)
}

function keyProblem(fields: object, keys: readonly string[]): string | null {
  const unknown = Object.keys(fields).filter(key => !keys.includes(key))
  return unknown.flatMap(key => nearMissProblem(key, keys) ?? [])[0] ?? null
}
