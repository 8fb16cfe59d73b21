import type { X509Certificate } from 'node:crypto'
import type { TlsProfile } from '../../remoting/index.ts'

/** Returns the options that a replacement of the server needs; none if the defaults do. */
export function tlsOptions({ mode, chain, requiresClientCertificate }: TlsProfile): string[] {
  const options = mode === 'enforcing' ? ['tls.server.mode=enforcing'] : []
  if (chain.length > 0 || requiresClientCertificate)
    options.push('tls.test.mode.enable=false', 'tls.server.keyPath', 'tls.server.certPath')
  if (requiresClientCertificate)
    options.push(
      'tls.server.need.client.auth=require',
      'tls.server.authClient=true',
      'tls.server.trustCertPath'
    )
  // With `enforcing`, a server uses TLS for its own connections too, and verifies their servers.
  if (mode === 'enforcing')
    options.push(chain.length > 0 ? 'tls.client.trustCertPath' : 'tls.client.authServer=false')
  return options
}

export function profileText({ mode, chain, requiresClientCertificate }: TlsProfile): string {
  if (mode === 'disabled') return mode
  const parts = [mode, ...chain.slice(0, 1).map(certificateText)]
  if (requiresClientCertificate) parts.push('requires client certificates')
  else if (chain.length === 0) parts.push('test mode')
  return parts.join(', ')
}

export function certificateText({ subject, issuer, fingerprint256 }: X509Certificate): string {
  const text = `certificate ${subject} from ${issuer} (SHA-256 ${fingerprint256.slice(0, 23)}…)`
  return text.replaceAll('\n', '/')
}
